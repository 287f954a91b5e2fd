// The etcd server and a load generator that uses etcd's gRPC client. See ../etcd.ts.
//
//	etcd version     prints the version
//	etcd put LOAD    writes to a running cluster and prints a report; both are JSON
//	etcd FLAGS...    runs the server
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdmain"
)

type load struct {
	Endpoints                     []string
	Connections, Keys, ValueBytes int
	Seconds                       float64
}

func main() {
	switch os.Args[1] {
	case "version":
		fmt.Println(version.Version)
	case "put":
		var l load
		must(json.Unmarshal([]byte(os.Args[2]), &l))
		must(json.NewEncoder(os.Stdout).Encode(measure(l, connect(l.Endpoints))))
	default:
		etcdmain.Main(os.Args)
	}
}

// connect returns one client per endpoint, with the leader's first, so that a single writer uses the leader.
func connect(endpoints []string) []*clientv3.Client {
	clients := make([]*clientv3.Client, len(endpoints))
	for i, endpoint := range endpoints {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
		must(err)
		clients[i] = client
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		for i, client := range clients {
			status, err := client.Status(ctx, endpoints[i])
			must(err)
			if status.Leader == status.Header.MemberId {
				return slices.Concat(clients[i:], clients[:i])
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// measure runs one writer per request in flight, after a warm-up of a tenth of the duration. gRPC multiplexes the
// writers of an endpoint over one connection. The result is a ThroughputReport (../throughput.ts).
func measure(l load, clients []*clientv3.Client) map[string]any {
	duration := time.Duration(l.Seconds * float64(time.Second))
	start := time.Now().Add(duration / 10)
	end := start.Add(duration)
	ctx, cancel := context.WithDeadline(context.Background(), end.Add(10*time.Second))
	defer cancel()

	value := strings.Repeat("x", l.ValueBytes)
	var nextKey, failed atomic.Int64
	byWriter := make([][]time.Duration, l.Connections)
	var writers sync.WaitGroup
	for i := range byWriter {
		writers.Go(func() {
			for sent := time.Now(); sent.Before(end); sent = time.Now() {
				key := fmt.Sprintf("bench-%d", nextKey.Add(1)%int64(l.Keys))
				if _, err := clients[i%len(clients)].Put(ctx, key, value); err != nil {
					failed.Add(1)
				} else if now := time.Now(); now.After(start) {
					byWriter[i] = append(byWriter[i], now.Sub(sent))
				}
			}
		})
	}
	writers.Wait()
	seconds := time.Since(start).Seconds()

	latencies := slices.Concat(byWriter...)
	if len(latencies) == 0 {
		log.Fatalf("no put succeeded, %d failed", failed.Load())
	}
	slices.Sort(latencies)
	percentile := func(percent int) float64 {
		return math.Round(latencies[(len(latencies)-1)*percent/100].Seconds()*1e5) / 100
	}
	return map[string]any{
		"connections":   l.Connections,
		"seconds":       seconds,
		"puts":          len(latencies),
		"failed":        failed.Load(),
		"putsPerSecond": math.Round(float64(len(latencies)) / seconds),
		"p50":           percentile(50),
		"p99":           percentile(99),
		"max":           percentile(100),
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
