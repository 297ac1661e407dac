package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

const keysPerTxn = 100

var (
	keyCount = flag.Int("keys", 1000000, "the number of small keys, a multiple of 100")
	keyValue = strings.Repeat("v", 100)
)

// putKey scatters the keys, as random ids would. The odd factor maps each index to its own name.
func putKey(index int) etcd.Op {
	return etcd.OpPut(fmt.Sprintf("/sessions/%08x", uint32(index)*2654435761), keyValue)
}

// fillKeys creates the keys in transactions.
func fillKeys() {
	server, run := connect()[0], newRun()
	var filled atomic.Int64
	run.repeat(*keyCount/keysPerTxn, func(int) {
		first := int(filled.Add(keysPerTxn)) - keysPerTxn
		puts := make([]etcd.Op, keysPerTxn)
		for at := range puts {
			puts[at] = putKey(first + at)
		}
		_, err := server.Txn(ctx).Then(puts...).Commit()
		check(err)
	})
	run.print(keysPerTxn)
}

// overwriteKeys sends one put for each client per second. It follows the clock instead of waiting
// for responses, so a stall of the server delays every put that falls into it.
func overwriteKeys() {
	server := connect()[0]
	_, err := server.Do(ctx, putKey(0)) // Connects before the measurement.
	check(err)
	run, interval := newRun(), time.Second/time.Duration(*clients)
	var group sync.WaitGroup
	for due := time.Duration(0); due < *duration; due += interval {
		time.Sleep(due - time.Since(run.start))
		group.Go(func() {
			run.measure(func() {
				_, err := server.Do(ctx, putKey(rand.IntN(*keyCount)))
				check(err)
			})
		})
	}
	group.Wait()
	run.print(1)
}
