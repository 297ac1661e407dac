package main

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

// paced calls the nodes in turn at random moments, whether or not earlier calls have returned. It
// returns the number of calls.
func paced(servers []*etcd.Client, perSecond float64, call func(server *etcd.Client)) (count int) {
	var group sync.WaitGroup
	for start := time.Now(); time.Since(start) < *duration; count++ {
		server := servers[count%len(servers)]
		group.Go(func() { call(server) })
		time.Sleep(time.Duration(rand.ExpFloat64() / perSecond * float64(time.Second)))
	}
	group.Wait()
	return count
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

// watchDelay measures the time from sending a put to its event, for a watch on every node.
func watchDelay() {
	const key = "watch-delay"
	servers, run := connect(), newRun()
	watchers := &audience{onEvent: run.recordDelay}
	for _, server := range servers {
		watchers.watch(server, key)
	}
	watchers.await(paced(servers, float64(*clients), func(server *etcd.Client) {
		_, err := server.Put(ctx, key, run.timestamp())
		check(err)
	}))
	run.print(1)
}
