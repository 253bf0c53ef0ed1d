// A producer and a group consumer for each Go library. ../../application.py describes the input and output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

type sender func(topic string, value []byte) error

var ctx = context.Background()

func main() {
	if os.Args[1] == "workload" {
		runWorkload(os.Args[2], os.Args[3:])
		return
	}
	if os.Args[1] == "reader" {
		runReaders(os.Args[2], os.Args[3], os.Args[4:])
		return
	}
	libraries := map[string]func([]string, string, []string) sender{
		"franz-go": startFranz, "Sarama": startSarama, "kafka-go": startKafkaGo,
	}
	send := libraries[os.Args[1]](strings.Split(os.Args[2], ","), os.Args[3], os.Args[4:])
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		topic, value, _ := strings.Cut(input.Text(), " ")
		go func() {
			if err := send(topic, []byte(value)); err != nil {
				log.Println("producer:", err)
				fmt.Println("rejected", value)
			} else {
				fmt.Println("acknowledged", value)
			}
		}()
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

// These libraries also return temporary errors, so a service calls them again.
func repeat(consume func() error) {
	for {
		if err := consume(); err != nil {
			log.Println("consumer:", err)
			time.Sleep(200 * time.Millisecond)
		}
	}
}

func startFranz(brokers []string, group string, topics []string) sender {
	seeds := kgo.SeedBrokers(brokers...)
	consumer := must(kgo.NewClient(seeds, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...)))
	go repeat(func() error {
		fetches := consumer.PollFetches(ctx)
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", string(record.Value)) })
		return fetches.Err()
	})
	producer := must(kgo.NewClient(seeds))
	return func(topic string, value []byte) error {
		return producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: value, Value: value}).FirstErr()
	}
}

type saramaHandler struct{}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("read", string(message.Value))
		session.MarkMessage(message, "")
	}
	return nil
}

func startSarama(brokers []string, group string, topics []string) sender {
	sarama.Logger = log.Default()
	consumer := must(sarama.NewConsumerGroup(brokers, group, nil))
	go repeat(func() error { return consumer.Consume(ctx, topics, saramaHandler{}) })
	producer := must(sarama.NewSyncProducer(brokers, nil))
	return func(topic string, value []byte) error {
		bytes := sarama.ByteEncoder(value)
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: bytes, Value: bytes})
		return err
	}
}

func startKafkaGo(brokers []string, group string, topics []string) sender {
	consumer := kafkago.NewReader(
		kafkago.ReaderConfig{Brokers: brokers, GroupID: group, GroupTopics: topics, ErrorLogger: log.Default()},
	)
	// ReadMessage waits for a commit of each record, falls behind on a slow machine, and drops the record if that fails.
	done := make(chan kafkago.Message, 1000)
	go repeat(func() error {
		messages := []kafkago.Message{<-done}
		time.Sleep(500 * time.Millisecond)
		for len(done) > 0 {
			messages = append(messages, <-done)
		}
		return consumer.CommitMessages(ctx, messages...)
	})
	go repeat(func() error {
		message, err := consumer.FetchMessage(ctx)
		if err != nil {
			return err
		}
		fmt.Println("read", string(message.Value))
		done <- message
		return nil
	})
	producer := &kafkago.Writer{Addr: kafkago.TCP(brokers...)}
	return func(topic string, value []byte) error {
		return producer.WriteMessages(ctx, kafkago.Message{Topic: topic, Key: value, Value: value})
	}
}
