// Load generators that etcd's benchmark tool lacks. The program runs one load, and prints the
// results as a JSON line. It exits with 1 on a failed request or a missing event. The loads of
// drills.go print a line for each request instead. programs.ts builds the program.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

var (
	urls     = flag.String("endpoints", "", "client URLs, separated by commas")
	clients  = flag.Int("clients", 64, "requests in progress at once or per second, or watchers")
	duration = flag.Duration("duration", 2*time.Second, "how long requests are started")
	caFile   = flag.String("cacert", "", "the authority of the servers")
	certFile = flag.String("cert", "", "the client certificate")
	keyFile  = flag.String("key", "", "its private key")
)

var loads = map[string]func(){
	"create": createObjects, "update": updateWatched, "list": listPages, "mixed": updateBesideLists,
	"fan-out": fanOut, "write": writeByHTTP, "read": readByHTTP, "guess": guessPasswords,
	"watch-delay": watchDelay, "steady": steady, "crowd": crowd, "arrive": arriveAtBusyNode,
	"burst": burst, "trickle": trickle, "hold-leases": holdLeases, "light": light, "warm-up": warmUp,
	"fill-keys": fillKeys, "overwrite-keys": overwriteKeys, "first-calls": firstCalls,
	"at-follower": atFollower, "warm-up-writes": warmUpWrites,
	"paced-put":   pacedRequests(etcd.OpPut("paced", smallValue)),
	"paced-range": pacedRequests(etcd.OpGet("paced")),
}

func main() {
	flag.Parse()
	load, isKnown := loads[flag.Arg(0)]
	if !isKnown {
		log.Fatalf("unknown load %q", flag.Arg(0))
	}
	load()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func endpoints() []string { return strings.Split(*urls, ",") }

// tlsConfig returns nil if the servers have no TLS.
func tlsConfig() *tls.Config {
	if *caFile == "" {
		return nil
	}
	authority, err := os.ReadFile(*caFile)
	check(err)
	own, err := tls.LoadX509KeyPair(*certFile, *keyFile)
	check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config
}

// A run records the latency of every request.
type run struct {
	start     time.Time
	lock      sync.Mutex
	latencies []time.Duration
}

func newRun() *run { return &run{start: time.Now()} }

func (r *run) measure(request func()) {
	sent := time.Now()
	request()
	r.record(time.Since(sent))
}

func (r *run) record(latency time.Duration) {
	r.lock.Lock()
	r.latencies = append(r.latencies, latency)
	r.lock.Unlock()
}

// loop sends requests from the given number of clients until the duration has passed. Each client
// pauses after each response.
func (r *run) loop(clients int, pause time.Duration, request func(client int)) {
	parallel(clients, func(client int) {
		// Staggers the start, so that clients with a pause do not all send at the same moment.
		time.Sleep(pause * time.Duration(client) / time.Duration(clients))
		for time.Since(r.start) < *duration {
			r.measure(func() { request(client) })
			time.Sleep(pause)
		}
	})
}

// repeat sends a fixed number of requests, so that both servers end up with the same data.
func (r *run) repeat(count int, request func(client int)) {
	parallel(*clients, func(client int) {
		for index := client; index < count; index += *clients {
			r.measure(func() { request(client) })
		}
	})
}

// ms returns a quantile of the latencies, in milliseconds.
func (r *run) ms(permille int) float64 {
	slices.Sort(r.latencies)
	return r.latencies[min(len(r.latencies)*permille/1000, len(r.latencies)-1)].Seconds() * 1000
}

// print outputs the results, counting each request as the given number of operations.
func (r *run) print(operations int) {
	count := operations * len(r.latencies)
	rate := float64(count) / time.Since(r.start).Seconds()
	figures := map[string]any{
		"count": count, "rate": rate,
		"p50": r.ms(500), "p99": r.ms(990), "p999": r.ms(999), "longest": r.ms(1000),
	}
	check(json.NewEncoder(os.Stdout).Encode(figures))
}

func parallel(count int, work func(index int)) {
	var group sync.WaitGroup
	for index := range count {
		group.Go(func() { work(index) })
	}
	group.Wait()
}
