package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// readOptions returns the options of every client, from the go.json of `barnabas client`. The timings are those that
// this command generates for Java and librdkafka.
func readOptions(path string, hooks kgo.Hook) []kgo.Opt {
	var file struct {
		Brokers  []string
		Username string
		Password string
		CA       string
	}
	text, err := os.ReadFile(path)
	check(err)
	check(json.Unmarshal(text, &file))
	authorities := x509.NewCertPool()
	if len(file.Brokers) == 0 || !authorities.AppendCertsFromPEM([]byte(file.CA)) {
		log.Fatalf("%s lacks the brokers or the certificate authority", path)
	}
	return []kgo.Opt{
		kgo.SeedBrokers(file.Brokers...),
		// Like Java and librdkafka: no post-quantum key exchange, and TLS records of the full size.
		kgo.DialTLSConfig(&tls.Config{
			RootCAs:                     authorities,
			CurvePreferences:            []tls.CurveID{tls.X25519},
			DynamicRecordSizingDisabled: true,
		}),
		kgo.SASL(&scram{user: file.Username, password: file.Password, keys: map[string]scramKeys{}}),
		kgo.DialTimeout(5 * time.Second),
		kgo.ConnIdleTimeout(9 * time.Minute),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.MetadataMaxAge(5 * time.Second),
		kgo.RetryBackoffFn(backoff),
		kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DisableClientMetrics(),
		kgo.WithHooks(hooks),
	}
}

// backoff doubles from 250 ms to 2 s, with a jitter of 20 %.
func backoff(failures int) time.Duration {
	pauseS := 0.25
	for ; failures > 1 && pauseS < 2; failures-- {
		pauseS *= 2
	}
	return seconds(pauseS * (0.8 + 0.4*rand.Float64()))
}
