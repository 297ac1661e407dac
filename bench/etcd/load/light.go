package main

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

const (
	lightKey   = "light"
	warmUpPuts = 12000
)

// A lightClient puts at the first endpoint. It reads and watches at the second.
type lightClient struct {
	writer, reader *etcd.Client
	events         *run
	watchers       *audience
}

func newLightClient() *lightClient {
	servers, events := connect(), newRun()
	client := &lightClient{servers[0], servers[1], events, &audience{onEvent: events.recordDelay}}
	// Connects before the measurement. The watch then starts after all earlier puts.
	for _, server := range servers {
		_, err := server.Get(ctx, lightKey)
		check(err)
	}
	client.watchers.watch(client.reader, lightKey)
	return client
}

func (c *lightClient) put() {
	_, err := c.writer.Put(ctx, lightKey, c.events.timestamp())
	check(err)
}

func (c *lightClient) read() {
	_, err := c.reader.Get(ctx, lightKey)
	check(err)
}

// light alternates puts and reads, one for each client per second. It prints their median times.
func light() {
	client, puts, reads := newLightClient(), newRun(), newRun()
	interval := time.Second / time.Duration(*clients)
	count := int(*duration / interval)
	for index := range count {
		// The random part keeps the requests out of step with the heartbeats.
		due := time.Duration(index)*interval + rand.N(interval/2)
		time.Sleep(due - time.Since(puts.start))
		if index%2 == 0 {
			puts.measure(client.put)
		} else {
			reads.measure(client.read)
		}
	}
	client.watchers.await(len(puts.latencies))
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"count": count, "put": puts.ms(500), "read": reads.ms(500), "event": client.events.ms(500),
	}))
}

// atFollower puts at the second endpoint, before it has a watch. It then measures the time from a
// put at the first endpoint to its event at the second. Each part lasts for the duration.
func atFollower() {
	follower, puts := connect()[1], newRun()
	put := func() {
		_, err := follower.Put(ctx, lightKey, smallValue)
		check(err)
	}
	put() // Connects before the measurement.
	withPauses(func() { puts.measure(put) })
	client, written := newLightClient(), 0
	withPauses(func() {
		client.put()
		written++
		client.watchers.await(written)
	})
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"count": len(puts.latencies) + written,
		"put":   puts.ms(500), "shortestPut": puts.ms(0),
		"event": client.events.ms(500), "shortestEvent": client.events.ms(0),
	}))
}

// withPauses repeats a request for the duration, at most once for each client per second. The pause
// lets the slowest member finish the previous request.
func withPauses(request func()) {
	pause := time.Second / time.Duration(*clients)
	for start := time.Now(); time.Since(start) < *duration; {
		time.Sleep(pause + rand.N(pause/2))
		request()
	}
}

// warmUp sends the requests of the light load without pauses.
func warmUp() {
	client, run := newLightClient(), newRun()
	run.repeat(warmUpPuts, func(int) {
		client.put()
		client.read()
	})
	client.watchers.await(warmUpPuts)
	run.print(2)
}
