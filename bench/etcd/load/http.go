package main

import (
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"
)

var (
	isGateway     = flag.Bool("gateway", false, "use etcd's JSON gateway instead of Quorate's HTTP API")
	isHTTP2       = flag.Bool("http2", false, "offer HTTP/2 in the TLS handshake")
	authorization = flag.String("authorization", "", "the header of that name")
	smallValue    = strings.Repeat("x", 256)
)

type request struct{ method, path, body, authorization string }

func encoded(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func randomKey() string { return fmt.Sprintf("key-%06d", rand.IntN(10000)) }

func putOf(key string) request {
	if *isGateway {
		body := fmt.Sprintf(`{"key":%q,"value":%q}`, encoded(key), encoded(smallValue))
		return request{"POST", "/v3/kv/put", body, *authorization}
	}
	return request{"POST", "/keys/" + key + "/", `{"value":"` + smallValue + `"}`, *authorization}
}

func getOf(key string) request {
	if *isGateway {
		return request{"POST", "/v3/kv/range", fmt.Sprintf(`{"key":%q}`, encoded(key)), *authorization}
	}
	return request{"GET", "/keys/" + key + "/", "", *authorization}
}

// sender returns a function that sends a request on a keep-alive connection, and returns its
// status.
func sender() func(request) int {
	url := endpoints()[0]
	transport := &http.Transport{
		TLSClientConfig: tlsConfig(), ForceAttemptHTTP2: *isHTTP2,
		MaxConnsPerHost: *clients, MaxIdleConnsPerHost: *clients, DisableCompression: true,
	}
	return func(r request) int {
		made, err := http.NewRequest(r.method, url+r.path, strings.NewReader(r.body))
		check(err)
		made.Header.Set("Content-Type", "application/json")
		if r.authorization != "" {
			made.Header.Set("Authorization", r.authorization)
		}
		response, err := transport.RoundTrip(made)
		check(err)
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
		check(err)
		return response.StatusCode
	}
}

// loopByHTTP writes the key for the read loads, and then sends requests in a loop. Each must
// succeed.
func loopByHTTP(next func() request) {
	send := sender()
	mustSucceed := func(r request) {
		if status := send(r); status >= 300 {
			log.Fatalf("%s %s: status %d", r.method, r.path, status)
		}
	}
	mustSucceed(putOf("key-read"))
	// Opens the connections.
	parallel(*clients, func(int) { mustSucceed(next()) })
	run := newRun()
	run.loop(*clients, 0, func(int) { mustSucceed(next()) })
	run.print(1)
}

func writeByHTTP() { loopByHTTP(func() request { return putOf(randomKey()) }) }

func readByHTTP() {
	get := getOf("key-read")
	loopByHTTP(func() request { return get })
}

// guessPasswords sends up to four wrong passwords per second from each client.
func guessPasswords() {
	send, run := sender(), newRun()
	run.loop(*clients, 250*time.Millisecond, func(int) {
		if send(request{"GET", "/keys/a/", "", "Basic " + encoded("root:"+randomKey())}) < 400 {
			log.Fatal("a wrong password was accepted")
		}
	})
	run.print(1)
}
