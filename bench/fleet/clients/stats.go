package main

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stats collects the counts and latencies of all clients since the last reset.
type stats struct {
	lock        sync.Mutex
	since       time.Time
	connections int
	counts      map[string]int
	latencies   map[string][]time.Duration
	waiting     map[*operation]struct{}
}

type operation struct {
	kind  string
	began time.Time
}

type latency struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	// Includes the operations that still wait, which would otherwise hide a server that answers nothing.
	Max     float64 `json:"max_ms"`
	Waiting float64 `json:"waiting_ms"`
}

type report struct {
	Seconds     float64            `json:"seconds"`
	Connections int                `json:"connections"`
	Counts      map[string]int     `json:"counts"`
	Latencies   map[string]latency `json:"latencies"`
}

func newStats() *stats {
	return &stats{
		since:     time.Now(),
		counts:    map[string]int{},
		latencies: map[string][]time.Duration{},
		waiting:   map[*operation]struct{}{},
	}
}

func (s *stats) add(name string, amount int) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.counts[name] += amount
}

func (s *stats) observe(kind string, took time.Duration) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.latencies[kind] = append(s.latencies[kind], took)
}

// begin starts to time an operation, and returns the function that ends it.
func (s *stats) begin(kind string) (end func()) {
	started := &operation{kind, time.Now()}
	s.lock.Lock()
	defer s.lock.Unlock()
	s.waiting[started] = struct{}{}
	return func() {
		took := time.Since(started.began)
		s.lock.Lock()
		defer s.lock.Unlock()
		delete(s.waiting, started)
		s.latencies[kind] = append(s.latencies[kind], took)
	}
}

func milliseconds(took time.Duration) float64 { return took.Seconds() * 1000 }

func (s *stats) report(resets bool) report {
	s.lock.Lock()
	defer s.lock.Unlock()
	now := time.Now()
	made := report{now.Sub(s.since).Seconds(), s.connections, maps.Clone(s.counts), map[string]latency{}}
	for kind, times := range s.latencies {
		slices.Sort(times)
		rank := func(percent int) float64 { return milliseconds(times[min(len(times)*percent/100, len(times)-1)]) }
		made.Latencies[kind] = latency{P50: rank(50), P99: rank(99), Max: rank(100)}
	}
	for started := range s.waiting {
		summary := made.Latencies[started.kind]
		summary.Waiting = max(summary.Waiting, milliseconds(now.Sub(started.began)))
		summary.Max = max(summary.Max, summary.Waiting)
		made.Latencies[started.kind] = summary
	}
	if resets {
		s.since = now
		clear(s.counts)
		clear(s.latencies)
	}
	return made
}

// The hooks of franz-go.

func (s *stats) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		s.add("failed connections", 1)
		return
	}
	s.lock.Lock()
	defer s.lock.Unlock()
	s.counts["logins"]++
	s.connections++
}

func (s *stats) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.connections--
}

func (s *stats) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	if request.Err() == nil {
		s.add("requests", 1)
		s.observe(kmsg.NameForKey(key), request.DurationE2E())
	}
}
