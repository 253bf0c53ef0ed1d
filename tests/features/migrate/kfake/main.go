// Serves franz-go's kfake, an independent implementation of Kafka's protocol, until its input ends.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	port := flag.Int("port", 0, "serve one broker on this port, instead of three on free ports")
	data := flag.String("data", "", "store the records in this directory, instead of in memory")
	flag.Parse()
	brokers := kfake.NumBrokers(3)
	if *port != 0 {
		brokers = kfake.Ports(*port)
	}
	cluster := kfake.MustCluster(brokers, kfake.DataDir(*data))
	defer cluster.Close()
	fmt.Println(strings.Join(cluster.ListenAddrs(), ","))
	io.Copy(io.Discard, os.Stdin)
}
