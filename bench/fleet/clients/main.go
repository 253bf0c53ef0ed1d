// Runs a fleet of franz-go clients in one process: clients SETTINGS_FILE LOAD_AS_JSON
//
// It prints a report once all clients work, and another for each line of its input. The line "reset" also begins a new
// measurement. The end of the input ends the program. ../load.py is the other side.
package main

import (
	"bufio"
	"encoding/json"
	"log"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

// load has the fields of the class Load, which explains them.
type load struct {
	Topics          int     `json:"topics"`
	TopicPartitions int     `json:"topic_partitions"`
	Replicas        int     `json:"replicas"`
	Groups          int     `json:"groups"`
	Members         int     `json:"members"`
	Producers       int     `json:"producers"`
	RecordsPerS     float64 `json:"records_per_s"`
	BulkMBPerS      float64 `json:"bulk_mb_per_s"`
	ProbesPerS      float64 `json:"probes_per_s"`
	LagIntervalS    float64 `json:"lag_interval_s"`
	RampS           float64 `json:"ramp_s"`
	WarmUpS         float64 `json:"warm_up_s"`
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

// readCommands also runs during the set-up, so that the clients never outlive their parent.
func readCommands(commands chan<- string) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		commands <- lines.Text()
	}
	os.Exit(0)
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: clients SETTINGS_FILE LOAD_AS_JSON")
	}
	debug.SetGCPercent(400) // The servers need the CPU time more than the memory.
	commands := make(chan string)
	go readCommands(commands)

	f := &fleet{stats: newStats()}
	decoder := json.NewDecoder(strings.NewReader(os.Args[2]))
	decoder.DisallowUnknownFields()
	check(decoder.Decode(&f.load))
	f.options = readOptions(os.Args[1], f.stats)

	f.createTopics()
	if f.WarmUpS > 0 {
		f.warmUp()
	}
	f.stats.report(true) // The first report covers only the start of the clients.
	f.start()

	output := json.NewEncoder(os.Stdout)
	check(output.Encode(f.stats.report(true)))
	for command := range commands {
		check(output.Encode(f.stats.report(command == "reset")))
	}
}
