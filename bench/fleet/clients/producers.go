package main

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	smallBytes       = 200
	bulkBytes        = 1000
	bulkBatchRecords = 100
)

// stamp puts the time into a value, because a record's own timestamp has only milliseconds.
func stamp(value []byte) []byte {
	binary.BigEndian.PutUint64(value, uint64(time.Now().UnixNano()))
	return value
}

func age(record *kgo.Record) time.Duration {
	return time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(record.Value))))
}

func newRecord(topic string, partition int) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: int32(partition), Value: stamp(make([]byte, smallBytes))}
}

// newProducer returns a client that has written a record to each partition of the topics.
func (f *fleet) newProducer(id string, partitions int, topics []string) *kgo.Client {
	var records []*kgo.Record
	for _, topic := range topics {
		for partition := range partitions {
			records = append(records, newRecord(topic, partition))
		}
	}
	client := f.newClient(id)
	check(client.ProduceSync(background, records...).FirstErr())
	return client
}

// schedule never waits for a response, and makes up for lost time, so a slow server gets no less load.
func schedule(pause func() time.Duration, send func()) {
	due := time.Now()
	for {
		due = due.Add(pause())
		time.Sleep(time.Until(due))
		send()
	}
}

// countWritten also counts the reads that are now due: one for each group of the topic.
func (f *fleet) countWritten(readKind string, record *kgo.Record, err error) {
	if err != nil {
		f.stats.add("failed writes", 1)
		return
	}
	f.stats.add("bytes in", len(record.Value))
	f.stats.add(readKind+" due", f.readers[record.Topic])
}

// produce sends single records to random partitions, as a Poisson process.
func (f *fleet) produce(client *kgo.Client, kind string, perSecond float64, partitions int, topics []string) {
	schedule(func() time.Duration { return seconds(rand.ExpFloat64() / perSecond) }, func() {
		end := f.stats.begin(kind)
		record := newRecord(topics[rand.N(len(topics))], rand.N(partitions))
		client.Produce(background, record, func(_ *kgo.Record, err error) {
			end()
			f.countWritten("read", record, err)
		})
	})
}

// produceBulk sends batches of 100 KB at even intervals.
func (f *fleet) produceBulk() {
	client := f.newClient("bulk", kgo.ManualFlushing(), kgo.MaxBufferedRecords(1_000_000))
	interval := seconds(bulkBatchRecords * bulkBytes / (f.BulkMBPerS * 1e6))
	schedule(func() time.Duration { return interval }, func() {
		value := make([]byte, bulkBytes)
		cryptorand.Read(value)
		stamp(value)
		end, partition := f.stats.begin("bulk write"), rand.N[int32](busyPartitions)
		for number := range bulkBatchRecords {
			record := &kgo.Record{Topic: bulkTopic, Partition: partition, Value: value}
			client.Produce(background, record, func(_ *kgo.Record, err error) {
				f.countWritten("bulk read", record, err)
				if number == bulkBatchRecords-1 {
					end()
				}
			})
		}
		go client.Flush(background)
	})
}
