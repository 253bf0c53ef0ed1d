// Consumers for each Go library that start at given offsets. ../../aged/readers.py describes the arguments and output.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

type reader struct {
	bootstrap, name string
	isCommitted     bool
	fetchBytes      int
	starts          map[string]int64
}

func runReaders(library, bootstrap string, consumers []string) {
	libraries := map[string]func(reader){"franz-go": readFranz, "Sarama": readSarama, "kafka-go": readKafkaGo}
	for _, each := range consumers {
		fields := strings.Split(each, ",")
		starts := map[string]int64{}
		for _, start := range fields[3:] {
			topic, offset, _ := strings.Cut(start, "=")
			starts[topic] = must(strconv.ParseInt(offset, 10, 64))
		}
		go libraries[library](reader{bootstrap, fields[0], fields[1] == "read_committed", must(strconv.Atoi(fields[2])), starts})
	}
	must(io.ReadAll(os.Stdin))
}

func (r reader) report(topic string, offset int64, key, value []byte) {
	fmt.Printf("read %s %s %d %x:%x\n", r.name, topic, offset, key, value)
}

func readFranz(r reader) {
	starts := map[string]map[int32]kgo.Offset{}
	for topic, offset := range r.starts {
		starts[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().At(offset)}
	}
	settings := []kgo.Opt{kgo.SeedBrokers(r.bootstrap), kgo.ClientID(r.name), kgo.ConsumePartitions(starts),
		kgo.FetchMaxPartitionBytes(int32(r.fetchBytes)), kgo.FetchMaxWait(500 * time.Millisecond)}
	if r.isCommitted {
		settings = append(settings, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	consumer := must(kgo.NewClient(settings...))
	repeat(func() error {
		fetches := consumer.PollFetches(ctx)
		fetches.EachRecord(func(each *kgo.Record) { r.report(each.Topic, each.Offset, each.Key, each.Value) })
		return fetches.Err()
	})
}

func readSarama(r reader) {
	config := sarama.NewConfig()
	config.ClientID, config.Consumer.Fetch.Default = r.name, int32(r.fetchBytes)
	if r.isCommitted {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer := must(sarama.NewConsumer([]string{r.bootstrap}, config))
	for topic, offset := range r.starts {
		go func() {
			for each := range must(consumer.ConsumePartition(topic, 0, offset)).Messages() {
				r.report(topic, each.Offset, each.Key, each.Value)
			}
			fmt.Println("ended", r.name)
		}()
	}
}

func readKafkaGo(r reader) {
	for topic, offset := range r.starts {
		config := kafkago.ReaderConfig{
			Brokers: []string{r.bootstrap}, Topic: topic, Dialer: &kafkago.Dialer{ClientID: r.name}, ErrorLogger: log.Default(),
			MaxBytes: r.fetchBytes, MaxWait: 3 * time.Second,
		}
		if r.isCommitted {
			config.IsolationLevel = kafkago.ReadCommitted
		}
		consumer := kafkago.NewReader(config)
		must(0, consumer.SetOffset(offset))
		go repeat(func() error {
			each, err := consumer.FetchMessage(ctx)
			if err == nil {
				r.report(topic, each.Offset, each.Key, each.Value)
			}
			return err
		})
	}
}
