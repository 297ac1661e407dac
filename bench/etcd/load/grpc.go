package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

const (
	objectPrefix = "/registry/bench/"
	pageLength   = 500
)

var (
	objects     = flag.Int("objects", 20000, "the number of Kubernetes objects")
	objectBytes = flag.Int("object-bytes", 4096, "the size of an object")
	updates     = flag.Int("updates", 5000, "the number of watched updates")
	ctx         = context.Background()
)

// connect returns one client per endpoint, as if each node had its own Kubernetes API server.
func connect() (all []*etcd.Client) {
	for _, url := range endpoints() {
		client, err := etcd.New(etcd.Config{Endpoints: []string{url}, TLS: tlsConfig()})
		check(err)
		all = append(all, client)
	}
	return all
}

// A registry stores objects the way the Kubernetes API server does.
type registry struct {
	servers []*etcd.Client
	value   string
	// The last known revision of each object that exists.
	revisions sync.Map
	turn      atomic.Int64
}

func newRegistry() *registry {
	value := make([]byte, *objectBytes)
	rand.Read(value)
	return &registry{servers: connect(), value: string(value)}
}

func (r *registry) server(client int) *etcd.Client { return r.servers[client%len(r.servers)] }

// writeNext updates the next object with a compare-and-swap, and retries with its current revision
// on a conflict.
func (r *registry) writeNext(client int) {
	// A prime stride visits every object, in an order other than key order.
	key := fmt.Sprintf("%s%09d", objectPrefix, r.turn.Add(1)*104729%int64(*objects))
	for {
		known, _ := r.revisions.LoadOrStore(key, int64(0))
		isUnchanged := etcd.Compare(etcd.ModRevision(key), "=", known)
		txn := r.server(client).Txn(ctx).If(isUnchanged)
		response, err := txn.Then(etcd.OpPut(key, r.value)).Else(etcd.OpGet(key)).Commit()
		check(err)
		if response.Succeeded {
			r.revisions.Store(key, response.Header.Revision)
			return
		}
		r.revisions.Store(key, response.Responses[0].GetResponseRange().Kvs[0].ModRevision)
	}
}

// list reads all objects in pages, at the revision of the first page, which it returns.
func (r *registry) list(client int, visit func(key []byte, revision int64), more ...etcd.OpOption) int64 {
	var revision int64
	seen := 0
	for start := objectPrefix; start != ""; {
		end := etcd.WithRange(etcd.GetPrefixRangeEnd(objectPrefix))
		options := append([]etcd.OpOption{end, etcd.WithLimit(pageLength), etcd.WithRev(revision)}, more...)
		page, err := r.server(client).Get(ctx, start, options...)
		check(err)
		if revision == 0 {
			revision = page.Header.Revision
		}
		for _, object := range page.Kvs {
			visit(object.Key, object.ModRevision)
		}
		seen += len(page.Kvs)
		if start = ""; page.More {
			start = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		}
	}
	if seen != *objects {
		log.Fatalf("listed %d objects instead of %d", seen, *objects)
	}
	return revision
}

func (r *registry) listValues(client int) { r.list(client, func([]byte, int64) {}) }

func (r *registry) readRevisions() int64 {
	keep := func(key []byte, revision int64) { r.revisions.Store(string(key), revision) }
	return r.list(0, keep, etcd.WithKeysOnly())
}

// An audience counts the events that a group of watches receives.
type audience struct {
	watches int
	events  atomic.Int64
	// If set, it is called before an event is counted.
	onEvent func(*etcd.Event)
}

func (a *audience) watch(server *etcd.Client, key string, options ...etcd.OpOption) {
	responses := server.Watch(ctx, key, append(options, etcd.WithCreatedNotify())...)
	<-responses
	a.watches++
	go func() {
		for response := range responses {
			check(response.Err())
			if a.onEvent != nil {
				for _, event := range response.Events {
					a.onEvent(event)
				}
			}
			a.events.Add(int64(len(response.Events)))
		}
	}()
}

// await blocks until every watch has received the given number of events.
func (a *audience) await(each int) {
	deadline := time.Now().Add(time.Minute)
	for a.events.Load() < int64(each*a.watches) {
		if time.Now().After(deadline) {
			log.Fatalf("received %d events instead of %d", a.events.Load(), each*a.watches)
		}
		time.Sleep(time.Millisecond)
	}
}

func createObjects() {
	store, run := newRegistry(), newRun()
	run.repeat(*objects, store.writeNext)
	run.print(1)
}

func updateWatched() {
	store, caches := newRegistry(), &audience{}
	next := etcd.WithRev(store.readRevisions() + 1)
	for _, server := range store.servers {
		caches.watch(server, objectPrefix, etcd.WithPrefix(), etcd.WithPrevKV(), next)
	}
	run := newRun()
	run.repeat(*updates, store.writeNext)
	caches.await(len(run.latencies))
	run.print(1)
}

func listPages() {
	store, run := newRegistry(), newRun()
	run.loop(1, 0, store.listValues)
	run.print(*objects)
}

func updateBesideLists() {
	store := newRegistry()
	store.readRevisions()
	go newRun().loop(2, 0, store.listValues)
	run := newRun()
	run.loop(*clients, 100*time.Millisecond, store.writeNext)
	run.print(1)
}

// fanOut writes a key that all clients watch, in bursts, and waits for the events after each burst.
func fanOut() {
	const key, burst = "fan-out", 20
	servers, watchers := connect(), &audience{}
	for client := range *clients {
		watchers.watch(servers[client%len(servers)], key)
	}
	run, written := newRun(), 0
	run.loop(1, 0, func(int) {
		for range burst {
			_, err := servers[0].Put(ctx, key, smallValue)
			check(err)
		}
		written += burst
		watchers.await(written)
	})
	run.print(burst * *clients)
}
