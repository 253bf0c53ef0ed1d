package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	prefix           = "bench." // The user has permissions only for names that begin with its own.
	probeTopic       = prefix + "probe"
	bulkTopic        = prefix + "bulk"
	busyPartitions   = 12 // of each of these two
	bulkGroups       = 3
	topicsPerRequest = 20
)

var background = context.Background()

type fleet struct {
	load
	options []kgo.Opt
	stats   *stats
	admin   *kadm.Client
	readers map[string]int // the number of groups of each topic
}

func (f *fleet) newClient(id string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(f.options, []kgo.Opt{kgo.ClientID(id)}, options)...)
	check(err)
	return client
}

func (f *fleet) topic(number int) string {
	return fmt.Sprint(prefix, "t", number%f.Topics)
}

// topicsOf returns the two topics of the producer, and of the group, with this number.
func (f *fleet) topicsOf(number int) []string {
	return []string{f.topic(2 * number), f.topic(2*number + 1)}
}

// createTopics leaves a record in every partition, so that an idle one has files too.
func (f *fleet) createTopics() {
	f.admin = kadm.NewClient(f.newClient("admin"))
	f.create(busyPartitions, []string{probeTopic, bulkTopic})
	names := make([]string, f.Topics)
	for number := range names {
		names[number] = f.topic(number)
	}
	for some := range slices.Chunk(names, topicsPerRequest) {
		f.create(f.TopicPartitions, some)
	}
	for some := range slices.Chunk(names, topicsPerRequest) {
		f.newProducer("first-records", f.TopicPartitions, some).Close()
	}
}

// create tries again for a minute, because a new cluster refuses until its brokers have registered.
func (f *fleet) create(partitions int, names []string) {
	var err error
	for range 60 {
		var responses kadm.CreateTopicResponses
		responses, err = f.admin.CreateTopics(background, int32(partitions), int16(f.Replicas), nil, names...)
		for _, response := range responses {
			if !errors.Is(response.Err, kerr.TopicAlreadyExists) {
				err = errors.Join(err, response.Err)
			}
		}
		if err == nil {
			return
		}
		time.Sleep(time.Second)
	}
	check(err)
}

// start returns once every producer has written and every consumer has joined its group. Then the traffic begins.
func (f *fleet) start() {
	var starting sync.WaitGroup
	ramp := func() { time.Sleep(seconds(rand.Float64() * f.RampS)) }
	producers := make([]*kgo.Client, f.Producers)
	for number := range producers {
		starting.Go(func() {
			ramp()
			producers[number] = f.newProducer(fmt.Sprint("producer-", number), f.TopicPartitions, f.topicsOf(number))
		})
	}
	f.readers = map[string]int{}
	startGroup := func(name string, members int, kind string, topics []string) {
		for _, topic := range slices.Compact(slices.Clone(topics)) {
			f.readers[topic]++
		}
		starting.Go(func() {
			ramp()
			for range members {
				starting.Add(1)
				go f.consume(name, kind, topics, sync.OnceFunc(starting.Done))
			}
		})
	}
	for number := range f.Groups {
		startGroup(fmt.Sprint(prefix, "g", number), f.Members, "read", f.topicsOf(number))
	}
	if f.BulkMBPerS > 0 {
		for number := range bulkGroups {
			startGroup(fmt.Sprint(bulkTopic, number), 1, "bulk read", []string{bulkTopic})
		}
	}
	starting.Wait()

	if f.RecordsPerS > 0 {
		for number, producer := range producers {
			go f.produce(producer, "write", f.RecordsPerS/float64(f.Producers), f.TopicPartitions, f.topicsOf(number))
		}
	}
	if f.ProbesPerS > 0 {
		topics := []string{probeTopic}
		go f.produce(f.newProducer("probe", busyPartitions, topics), "probe", f.ProbesPerS, busyPartitions, topics)
	}
	if f.BulkMBPerS > 0 {
		go f.produceBulk()
	}
	if f.LagIntervalS > 0 {
		go f.exportLag()
	}
}

// exportLag reads the lag of all groups, as a monitoring system does.
func (f *fleet) exportLag() {
	for range time.Tick(seconds(f.LagIntervalS)) {
		if _, err := f.admin.Lag(background); err != nil {
			f.stats.add("failed lag queries", 1)
		}
	}
}

// warmUp sends each kind of request hundreds of times a second. At the fleet's own rates, a JVM would take many minutes
// to compile the code for the rare ones.
func (f *fleet) warmUp() {
	limited, cancel := context.WithTimeout(background, seconds(f.WarmUpS))
	defer cancel()
	var running sync.WaitGroup
	repeat := func(request func()) {
		running.Go(func() {
			for limited.Err() == nil {
				request()
				time.Sleep(15 * time.Millisecond)
			}
		})
	}
	for number := range 6 {
		client := f.newClient("warm-up",
			kgo.ConsumerGroup(fmt.Sprint(prefix, "warm-up", number)),
			kgo.ConsumeTopics(probeTopic),
			kgo.DisableAutoCommit(),
			kgo.FetchMaxWait(10*time.Millisecond),
			kgo.HeartbeatInterval(20*time.Millisecond),
		)
		defer client.Close()
		repeat(func() { client.PollFetches(limited) })
		repeat(func() { client.CommitOffsetsSync(background, positions(client), nil) })
		repeat(func() { client.ProduceSync(background, newRecord(probeTopic, rand.N(busyPartitions))) })
		repeat(func() {
			topics := []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(f.topic(number))}}
			client.Request(background, &kmsg.MetadataRequest{Topics: topics})
		})
	}
	running.Wait()
}
