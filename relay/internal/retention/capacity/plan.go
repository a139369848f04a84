// Package capacity estimates the storage that an event rate needs and recommends settings for it.
package capacity

import (
	"fmt"
	"math"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db/partition"
)

const (
	day = 86400
	// recordOverhead covers a Kafka record's key, framing and default headers.
	recordOverhead = 200

	// Rules of thumb; docs/reference/retention.md#the-capacity-model gives the reasons.
	partitionRowsPerDay = 10e6
	partitionTableBytes = 100e9
	tailRate            = 2000
	partitionThroughput = 10e6 // bytes a second for one Kafka partition
	headroom            = 2
)

// Input describes a workload.
type Input struct {
	Database       string   `json:"database"` // postgres, mysql, mariadb or sqlite
	Rate           float64  `json:"events_per_second"`
	Size           float64  `json:"event_bytes"`
	Retention      float64  `json:"retention_seconds"`
	KafkaRetention float64  `json:"kafka_retention_seconds"`
	Replicas       int      `json:"replication_factor"`
	ConsumerRate   float64  `json:"consumer_events_per_second"`
	RowBytes       float64  `json:"-"` // measured; 0 to estimate it from Size
	Mapped         bool     `json:"-"` // the table is the application's
	LogOnly        bool     `json:"-"`
	Batching       Batching `json:"-"`
	Changes        Changes  `json:"-"`
}

// Figure is one result and its derivation.
type Figure struct {
	Key, Label string // for JSON and for the table
	Value      any
	Text       string
	Formula    string
}

// Plan returns the estimates, followed by the recommendations.
func Plan(in Input) (figures []Figure) {
	add := func(key, label string, n float64, text func(float64) string, formula string, args ...any) float64 {
		figures = append(figures, Figure{key, label, math.Round(n), text(math.Round(n)), fmt.Sprintf(formula, args...)})
		return n
	}
	rows := add("rows_per_day", "rows a day", in.Rate*day, Count, "%s/s × 86,400 s", Count(in.Rate))
	add("payload_bytes_per_day", "payload a day", rows*in.Size, Bytes, "rows a day × %s", Bytes(in.Size))
	row, how := in.RowBytes, "current table size ÷ rows, with indexes and free space"
	if row == 0 {
		row, how = rowBytes(in.Database, in.Size), "page size ÷ rows per page + overflow + indexes, standard table on "+in.Database
	}
	row = add("row_bytes", "row on disk", math.Round(row), Bytes, "%s", how)
	add("table_bytes_per_day", "table growth a day", rows*row, Bytes, "rows a day × row on disk")
	kept := add("table_rows", "rows retained", in.Rate*in.Retention, Count, "rows a day × %s d", Count(in.Retention/day))
	table := add("table_bytes", "table size", kept*row, Bytes, "rows retained × row on disk")
	if in.Database == "mysql" || in.Database == "mariadb" {
		figures = append(figures, binlog(in)...)
	}
	kafka := add("kafka_bytes_per_day", "Kafka a day", rows*(in.Size+recordOverhead), Bytes, "rows a day × (%s + %d B), uncompressed", Bytes(in.Size), recordOverhead)
	add("kafka_bytes", "Kafka size", kafka*in.KafkaRetention/day*float64(in.Replicas), Bytes,
		"Kafka a day × %s d × replication factor %d", Count(in.KafkaRetention/day), in.Replicas)
	figures = append(figures, transactions(in))

	mode, modeRule := "delete", fmt.Sprintf("partition from %s rows a day or %s, else delete", Count(partitionRowsPerDay), Bytes(partitionTableBytes))
	source, sourceRule := "poll", fmt.Sprintf("tail from %s/s, else poll", Count(tailRate))
	if in.Database == "sqlite" {
		modeRule, sourceRule = "SQLite has no partitions", "SQLite has no replication log"
	} else {
		if in.Mapped {
			modeRule = "Postrider does not partition mapped tables"
		} else if math.Round(rows) >= partitionRowsPerDay || table >= partitionTableBytes {
			mode = "partition"
		}
		if in.Rate >= tailRate {
			source = "tail"
		}
	}
	if in.LogOnly {
		source, sourceRule, mode, modeRule = "tail", "log-only mode reads the log", "delete", "log-only mode maintains no partitions"
	}
	figures = append(figures, Figure{"retention_mode", "retention.mode", mode, mode, modeRule}, Figure{"source", "relay.source", source, source, sourceRule})
	if mode == "partition" {
		every := partition.Period(time.Duration(in.Retention) * time.Second).Seconds()
		add("table_partitions", "table partitions", math.Ceil(in.Retention/every-1e-6)+1, Count, "retention ÷ %s h each + the current one", Count(every/3600))
		add("peak_table_bytes", "table size before a drop", table+every*in.Rate*row, Bytes, "table size + one partition")
	}
	add("kafka_partitions", "Kafka partitions", max(3, math.Ceil(headroom*max(in.Rate/in.ConsumerRate, kafka/day/partitionThroughput))), Count,
		"%d × max(rate ÷ %s/s per consumer, bytes/s ÷ %s), at least 3", headroom, Count(in.ConsumerRate), Bytes(partitionThroughput))
	return figures
}
