package main

import (
	"encoding/binary"
	"log"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

// paced calls the nodes in turn at random moments, whether or not earlier calls have returned. It
// follows the clock, because each sleep lasts longer than asked. It returns the number of calls.
func paced(servers []*etcd.Client, perSecond float64, call func(server *etcd.Client)) int {
	moments := make([]time.Duration, int(perSecond*duration.Seconds()))
	for index := range moments {
		moments[index] = rand.N(*duration)
	}
	slices.Sort(moments)
	var group sync.WaitGroup
	start := time.Now()
	for index, due := range moments {
		time.Sleep(due - time.Since(start))
		group.Go(func() { call(servers[index%len(servers)]) })
	}
	if took := time.Since(start); took > *duration+*duration/20 {
		log.Fatalf("starting %d requests took %v instead of %v", len(moments), took, *duration)
	}
	group.Wait()
	return len(moments)
}

// pacedRequests sends one request for each client per second.
func pacedRequests(request etcd.Op) func() {
	return func() {
		servers, run := connect(), newRun()
		paced(servers, float64(*clients), func(server *etcd.Client) {
			run.measure(func() {
				_, err := server.Do(ctx, request)
				check(err)
			})
		})
		run.print(1)
	}
}

// timestamp returns the current time as the value for a put.
func (r *run) timestamp() string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(time.Since(r.start))))
}

// recordDelay records the age of the timestamp in an event.
func (r *run) recordDelay(event *etcd.Event) {
	r.record(time.Since(r.start) - time.Duration(binary.BigEndian.Uint64(event.Kv.Value)))
}

// watchEveryNode returns a put whose delay the run records, for a watch on every node.
func (r *run) watchEveryNode(servers []*etcd.Client) (put func(*etcd.Client), watchers *audience) {
	const key = "watch-delay"
	watchers = &audience{onEvent: r.recordDelay}
	for _, server := range servers {
		watchers.watch(server, key)
	}
	put = func(server *etcd.Client) {
		_, err := server.Put(ctx, key, r.timestamp())
		check(err)
	}
	return put, watchers
}

// watchDelay measures the time from sending a put to its event on each node.
func watchDelay() {
	servers, run := connect(), newRun()
	put, watchers := run.watchEveryNode(servers)
	watchers.await(paced(servers, float64(*clients), put))
	run.print(1)
}

// warmUpWrites sends the same puts, but waits for responses, so that it cannot overload new nodes.
func warmUpWrites() {
	servers, run := connect(), newRun()
	put, watchers := newRun().watchEveryNode(servers)
	run.repeat(warmUpPuts, func(client int) { put(servers[client%len(servers)]) })
	watchers.await(warmUpPuts)
	run.print(1)
}
