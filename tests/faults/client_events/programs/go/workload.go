// A configurable producer and consumer for each Go library. ../../comparison/workload.py describes the input and output.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

type workload struct {
	// send returns at once, and reports the outcome later.
	send func(topic string, key, value []byte)
	// startConsumer returns a function that waits for records, and returns their keys.
	startConsumer func() func() []string
}

var options = map[string]string{}

func number(option string) int { return must(strconv.Atoi(options[option])) }

func duration(option string) time.Duration { return time.Duration(number(option)) * time.Millisecond }

func runWorkload(library string, arguments []string) {
	for _, each := range arguments {
		name, value, _ := strings.Cut(each, "=")
		options[name] = value
	}
	libraries := map[string]func() workload{"franz-go": franzWorkload, "Sarama": saramaWorkload, "kafka-go": kafkaGoWorkload}
	started := libraries[library]()
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if words := strings.Fields(input.Text()); words[0] == "consume" {
			go consume(started)
		} else {
			started.send(words[1], []byte(words[2]), []byte(words[2]+strings.Repeat(" ", must(strconv.Atoi(words[3])))))
		}
	}
}

func consume(started workload) {
	poll := started.startConsumer()
	for pauses := number("pauses"); ; {
		if keys := poll(); len(keys) > 0 {
			fmt.Println("polled", strings.Join(keys, " "))
			if pauses--; pauses >= 0 {
				time.Sleep(duration("pause_ms"))
			}
		}
	}
}

func reportSend(key []byte, err error) {
	if err != nil {
		log.Println("producer:", err)
		fmt.Println("rejected", string(key))
	} else {
		fmt.Println("acknowledged", string(key))
	}
}

// takeWaiting makes polls for a library that delivers single records.
func takeWaiting(keys chan string) func() []string {
	return func() []string {
		taken := []string{<-keys}
		for len(keys) > 0 && len(taken) < cap(keys) {
			taken = append(taken, <-keys)
		}
		return taken
	}
}

func franzWorkload() workload {
	topic := options["topic"]
	newClient := func(settings []kgo.Opt) *kgo.Client {
		return must(kgo.NewClient(append(settings, kgo.SeedBrokers(options["bootstrap"]), kgo.ClientID(topic),
			kgo.RequestTimeoutOverhead(duration("timeout_ms")), kgo.MetadataMinAge(duration("refresh_ms")),
			kgo.MetadataMaxAge(duration("refresh_ms")))...))
	}
	settings := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if size := number("batch_bytes"); size > 0 {
		settings = append(settings, kgo.ProducerBatchMaxBytes(int32(size)), kgo.ProducerLinger(100*time.Millisecond))
	}
	producer := newClient(settings)
	send := func(topic string, key, value []byte) {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: value}, func(_ *kgo.Record, err error) { reportSend(key, err) })
	}
	return workload{send, func() func() []string {
		settings := []kgo.Opt{kgo.ConsumeTopics(topic)}
		if number("assigns") == 0 {
			settings = append(settings, kgo.ConsumerGroup(topic))
		}
		if options["isolation"] == "read_committed" {
			settings = append(settings, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		}
		if size := number("fetch_bytes"); size > 0 {
			settings = append(settings, kgo.FetchMaxPartitionBytes(int32(size)), kgo.FetchMinBytes(int32(number("fetch_min_bytes"))))
		}
		consumer := newClient(settings)
		return func() (keys []string) {
			fetches := consumer.PollRecords(ctx, number("poll_records"))
			fetches.EachError(func(_ string, _ int32, err error) { log.Println("consumer:", err) })
			fetches.EachRecord(func(record *kgo.Record) { keys = append(keys, string(record.Key)) })
			return keys
		}
	}}
}

type saramaKeys struct {
	saramaHandler
	keys chan string
}

func (handler saramaKeys) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		handler.keys <- string(message.Key)
		session.MarkMessage(message, "")
	}
	return nil
}

func saramaWorkload() workload {
	sarama.Logger = log.Default()
	brokers, topic, config := []string{options["bootstrap"]}, options["topic"], sarama.NewConfig()
	config.ClientID, config.Metadata.RefreshFrequency = topic, duration("refresh_ms")
	config.Net.ReadTimeout, config.Net.WriteTimeout = duration("timeout_ms"), duration("timeout_ms")
	config.Net.MaxOpenRequests = 1 // Otherwise its retries change the order.
	config.Producer.RequiredAcks, config.Producer.Partitioner = sarama.WaitForAll, sarama.NewManualPartitioner
	config.Producer.Return.Successes, config.Producer.Retry.Max, config.Producer.Retry.Backoff = true, 30, time.Second
	if size := number("batch_bytes"); size > 0 {
		config.Producer.Flush.Bytes, config.Producer.Flush.Frequency = size, 100*time.Millisecond
	}
	config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout = sarama.OffsetOldest, 2*time.Minute
	if options["isolation"] == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	if size := number("fetch_bytes"); size > 0 {
		config.Consumer.Fetch.Default, config.Consumer.Fetch.Min = int32(size), int32(number("fetch_min_bytes"))
	}
	producer := must(sarama.NewAsyncProducer(brokers, config))
	go func() {
		for {
			select {
			case message := <-producer.Successes():
				reportSend(message.Key.(sarama.ByteEncoder), nil)
			case failure := <-producer.Errors():
				reportSend(failure.Msg.Key.(sarama.ByteEncoder), failure.Err)
			}
		}
	}()
	send := func(topic string, key, value []byte) {
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value)}
	}
	return workload{send, func() func() []string {
		keys := make(chan string, number("poll_records"))
		if number("assigns") == 0 {
			group := must(sarama.NewConsumerGroup(brokers, topic, config))
			go repeat(func() error { return group.Consume(ctx, []string{topic}, saramaKeys{keys: keys}) })
			return takeWaiting(keys)
		}
		consumer := must(sarama.NewConsumer(brokers, config))
		for partition := range int32(number("partitions")) {
			go func() {
				for message := range must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)).Messages() {
					keys <- string(message.Key)
				}
				fmt.Println("ended consumer")
			}()
		}
		return takeWaiting(keys)
	}}
}

func kafkaGoWorkload() workload {
	topic, timeout := options["topic"], duration("timeout_ms")
	producer := &kafkago.Writer{
		Addr: kafkago.TCP(options["bootstrap"]), RequiredAcks: kafkago.RequireAll, Async: true, MaxAttempts: 30,
		Balancer:     kafkago.BalancerFunc(func(kafkago.Message, ...int) int { return 0 }),
		Transport:    &kafkago.Transport{ClientID: topic, MetadataTTL: duration("refresh_ms")},
		BatchTimeout: 100 * time.Millisecond, ReadTimeout: timeout, WriteTimeout: timeout,
		Completion: func(messages []kafkago.Message, err error) {
			for _, each := range messages {
				reportSend(each.Key, err)
			}
		},
	}
	if size := number("batch_bytes"); size > 0 {
		producer.BatchBytes, producer.BatchSize = int64(size), size
	}
	send := func(topic string, key, value []byte) {
		if err := producer.WriteMessages(ctx, kafkago.Message{Topic: topic, Key: key, Value: value}); err != nil {
			reportSend(key, err)
		}
	}
	return workload{send, func() func() []string {
		config := kafkago.ReaderConfig{
			Brokers: []string{options["bootstrap"]}, Topic: topic, ErrorLogger: log.Default(), ReadBatchTimeout: timeout,
			Dialer: &kafkago.Dialer{ClientID: topic, Timeout: timeout},
		}
		if options["isolation"] == "read_committed" {
			config.IsolationLevel = kafkago.ReadCommitted
		}
		if size := number("fetch_bytes"); size > 0 {
			config.MaxBytes, config.MinBytes = size, number("fetch_min_bytes")
		}
		keys, readers := make(chan string, number("poll_records")), number("partitions")
		if number("assigns") == 0 {
			config.GroupID, config.CommitInterval, readers = topic, time.Second, 1
		}
		for config.Partition = 0; config.Partition < readers; config.Partition++ {
			reader := kafkago.NewReader(config)
			go repeat(func() error {
				message, err := reader.ReadMessage(ctx)
				if err == nil {
					keys <- string(message.Key)
				}
				return err
			})
		}
		return takeWaiting(keys)
	}}
}
