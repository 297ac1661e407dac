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
	"sync"
	"sync/atomic"
	"time"
)

var (
	api           = flag.String("api", "quorate", "whose HTTP API to use: quorate, etcd or consul")
	isKeptAlive   = flag.Bool("keep-alive", true, "reuse connections")
	arrivals      = flag.Int("arrivals", 1000, "how many connections to open at a busy node")
	calls         = flag.Int("calls", 500, "how many requests first-calls sends")
	isHTTP2       = flag.Bool("http2", false, "offer HTTP/2 in the TLS handshake")
	authorization = flag.String("authorization", "", "the header of that name")
	smallValue    = strings.Repeat("x", 256)
)

const readKey = "key-read"

type request struct{ method, path, body, authorization string }

func encoded(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func randomKey() string { return fmt.Sprintf("key-%06d", rand.IntN(10000)) }

func putOf(key string) request {
	switch *api {
	case "consul":
		return request{"PUT", "/v1/kv/" + key, smallValue, *authorization}
	case "etcd":
		body := fmt.Sprintf(`{"key":%q,"value":%q}`, encoded(key), encoded(smallValue))
		return request{"POST", "/v3/kv/put", body, *authorization}
	}
	return request{"POST", "/keys/" + key + "/", `{"value":"` + smallValue + `"}`, *authorization}
}

func getOf(key string) request {
	switch *api {
	case "consul":
		return request{"GET", "/v1/kv/" + key + "?consistent", "", *authorization}
	case "etcd":
		return request{"POST", "/v3/kv/range", fmt.Sprintf(`{"key":%q}`, encoded(key)), *authorization}
	}
	return request{"GET", "/keys/" + key + "/", "", *authorization}
}

// sender returns a function that sends a request and returns its status. Each sender has its own
// connections.
func sender() func(request) int {
	url := endpoints()[0]
	transport := &http.Transport{
		TLSClientConfig: tlsConfig(), ForceAttemptHTTP2: *isHTTP2, DisableKeepAlives: !*isKeptAlive,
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

func mustSucceed(send func(request) int, r request) {
	if status := send(r); status >= 300 {
		log.Fatalf("%s %s: status %d", r.method, r.path, status)
	}
}

// connectByHTTP writes the key for the read loads, and opens the connections. It returns a function
// that sends the next request, which must succeed.
func connectByHTTP(next func() request) func(client int) {
	send := sender()
	mustSucceed(send, putOf(readKey))
	sendNext := func(int) { mustSucceed(send, next()) }
	parallel(*clients, sendNext)
	return sendNext
}

func loopByHTTP(next func() request) {
	sendNext := connectByHTTP(next)
	run := newRun()
	run.loop(*clients, 0, sendNext)
	run.print(1)
}

func writeByHTTP() { loopByHTTP(func() request { return putOf(randomKey()) }) }

func readByHTTP() {
	get := getOf(readKey)
	loopByHTTP(func() request { return get })
}

// firstCalls writes new keys and reads each one back, from one client and without a warm-up.
func firstCalls() {
	send, run := sender(), newRun()
	for index := range *calls / 2 {
		key := fmt.Sprintf("key-%06d", index)
		run.measure(func() { mustSucceed(send, putOf(key)) })
		run.measure(func() { mustSucceed(send, getOf(key)) })
	}
	run.print(1)
}

// arriveAtBusyNode lets the clients read for the duration, and then opens many more connections at
// once. It measures the time from that moment to the first response on each.
func arriveAtBusyNode() {
	get := getOf(readKey)
	read := connectByHTTP(func() request { return get })
	var readers sync.WaitGroup
	var isDone atomic.Bool
	for client := range *clients {
		readers.Go(func() {
			for !isDone.Load() {
				read(client)
			}
		})
	}
	time.Sleep(*duration)
	run := newRun()
	parallel(*arrivals, func(int) {
		mustSucceed(sender(), get)
		run.record(time.Since(run.start))
	})
	run.print(1)
	isDone.Store(true)
	readers.Wait()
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
