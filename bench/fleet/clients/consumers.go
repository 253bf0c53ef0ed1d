package main

import (
	"context"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const commitInterval = 5 * time.Second

// consume runs one member of a group, with the timings and the assignor of Java's consumer.
func (f *fleet) consume(group, kind string, topics []string, onJoined func()) {
	client := f.newClient(group,
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topics...),
		kgo.Balancers(kgo.RangeBalancer()),
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.HeartbeatInterval(3*time.Second),
		kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			f.stats.add("assignments", 1)
			onJoined()
		}),
	)
	go f.commitRegularly(client)
	for {
		client.PollFetches(background).EachPartition(func(fetched kgo.FetchTopicPartition) {
			if records := fetched.Records; len(records) > 0 {
				f.stats.observe(kind, age(records[0]))
				f.stats.add(kind+" done", len(records))
				f.stats.add("bytes out", len(records)*len(records[0].Value)) // A topic has values of one size.
			}
		})
	}
}

// commitRegularly also commits the offsets that have not changed, as Java's consumer does.
func (f *fleet) commitRegularly(client *kgo.Client) {
	time.Sleep(rand.N(commitInterval))
	for range time.Tick(commitInterval) {
		client.CommitOffsetsSync(background, positions(client), f.countFailedCommit)
	}
}

func (f *fleet) countFailedCommit(
	_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error,
) {
	if err != nil || hasError(response) {
		f.stats.add("failed commits", 1)
	}
}

func hasError(response *kmsg.OffsetCommitResponse) bool {
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			if partition.ErrorCode != 0 {
				return true
			}
		}
	}
	return false
}

// positions returns the next offset of each partition from which the consumer has read.
func positions(client *kgo.Client) map[string]map[int32]kgo.EpochOffset {
	merged := map[string]map[int32]kgo.EpochOffset{}
	for _, offsets := range []map[string]map[int32]kgo.EpochOffset{client.CommittedOffsets(), client.UncommittedOffsets()} {
		for topic, partitions := range offsets {
			if merged[topic] == nil {
				merged[topic] = map[int32]kgo.EpochOffset{}
			}
			maps.Copy(merged[topic], partitions)
		}
	}
	return merged
}
