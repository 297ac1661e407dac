package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// report sends a request with the duration as its timeout, and prints the outcome as a JSON line.
func report(client *etcd.Client, kind string, request etcd.Op) {
	limited, cancel := context.WithTimeout(ctx, *duration)
	defer cancel()
	_, err := client.Do(limited, request)
	outcome := map[string]any{"kind": kind, "at": time.Now().UnixMilli(), "error": nil}
	if err != nil {
		outcome["error"] = err.Error()
	}
	check(json.NewEncoder(os.Stdout).Encode(outcome))
}

func connectToAll() *etcd.Client {
	client, err := etcd.New(etcd.Config{Endpoints: endpoints(), Logger: zap.NewNop()})
	check(err)
	return client
}

// untilInputEnds returns a context that ends with standard input.
func untilInputEnds() context.Context {
	running, stop := context.WithCancel(ctx)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	return running
}

// atFixedRate starts each request once a second for each client, until standard input ends.
func atFixedRate(requests map[string]etcd.Op) {
	client, ticks := connectToAll(), time.Tick(time.Second/time.Duration(*clients))
	var group sync.WaitGroup
	for running := untilInputEnds(); running.Err() == nil; <-ticks {
		for kind, request := range requests {
			group.Go(func() { report(client, kind, request) })
		}
	}
	group.Wait()
}

func steady() {
	atFixedRate(map[string]etcd.Op{"write": etcd.OpPut("drill", "value"), "read": etcd.OpGet("drill")})
}

func trickle() { atFixedRate(map[string]etcd.Op{"write": etcd.OpPut("trickle", smallValue)}) }

// burst has each client write without a pause, until standard input ends.
func burst() {
	client, running := connectToAll(), untilInputEnds()
	parallel(*clients, func(index int) {
		for running.Err() == nil {
			report(client, "write", etcd.OpPut(fmt.Sprint("burst/", index), smallValue))
		}
	})
}

// holdLeases has each client renew a lease with one key, until standard input ends.
func holdLeases() {
	const ttlSeconds = 10
	running := untilInputEnds()
	parallel(*clients, func(index int) {
		// A client renews after a third of the TTL. Independent clients do not renew at the same time.
		time.Sleep(ttlSeconds * time.Second / 3 * time.Duration(index) / time.Duration(*clients))
		client := connectToAll()
		lease, err := client.Grant(ctx, ttlSeconds)
		check(err)
		report(client, "write", etcd.OpPut(fmt.Sprint("held/", index), "value", etcd.WithLease(lease.ID)))
		renewals, err := client.KeepAlive(running, lease.ID)
		check(err)
		for range renewals {
		}
		if running.Err() == nil {
			log.Fatal("a lease has expired")
		}
	})
}

// crowd connects all clients at once. Each has its own connection, and reads one key.
func crowd() {
	parallel(*clients, func(int) { report(connectToAll(), "read", etcd.OpGet("drill")) })
}
