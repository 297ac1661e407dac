package main

import (
	"context"
	"encoding/json"
	"io"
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

// steady starts a read and a write at a fixed rate, until standard input ends.
func steady() {
	client, ticks := connectToAll(), time.Tick(time.Second/time.Duration(*clients))
	running, stop := context.WithCancel(ctx)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	var group sync.WaitGroup
	for ; running.Err() == nil; <-ticks {
		group.Go(func() { report(client, "write", etcd.OpPut("drill", "value")) })
		group.Go(func() { report(client, "read", etcd.OpGet("drill")) })
	}
	group.Wait()
}

// crowd connects all clients at once. Each has its own connection, and reads one key.
func crowd() {
	parallel(*clients, func(int) { report(connectToAll(), "read", etcd.OpGet("drill")) })
}
