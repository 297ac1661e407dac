// Campaigns under the name in its argument, and leads until its lease ends.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	endpoints := strings.Split(os.Getenv("QUORATE_ENDPOINTS"), ",")
	client, err := clientv3.NewFromURLs(endpoints)
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	check(err)
	election := concurrency.NewElection(session, "jobs")
	check(election.Campaign(client.Ctx(), os.Args[1]))
	fmt.Println(os.Args[1], "leads")
	<-session.Done() // Work until then.
	log.Fatal("the lease has expired")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
