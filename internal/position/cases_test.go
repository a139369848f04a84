package position_test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"

	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

type topicID [16]byte

func (id *topicID) UnmarshalText(text []byte) error {
	_, err := hex.Decode(id[:], text)
	return err
}

var marks = map[string]position.Mark{"none": position.Unmarked, "other-offset": position.Unmarked, "matching": position.Saved, "other-topic": position.Stale}

func orNone(n *int64) int64 {
	if n == nil {
		return position.None
	}
	return *n
}

func TestCases_HoldAsInTheOtherLibraries(t *testing.T) {
	var cases struct {
		Rows []struct {
			Topic, Stream, Key string
			TopicID            topicID `json:"topic_id"`
			Partition          int32
		}
		Marks []struct {
			Metadata, Mark string
			Offset         int64
			TopicID        topicID `json:"topic_id"`
		}
		Starts []struct {
			Name, Mark         string
			Offset, Row, Start *int64
			Since, Assigned    int64
			LogStart           int64 `json:"log_start"`
			LogEnd             int64 `json:"log_end"`
			RowAfter           int64 `json:"row_after"`
			Gap                bool
			Skipped            []int64
		}
		Replays []struct {
			Name                    string
			HasKey                  bool `json:"has_key"`
			HasRow                  bool `json:"has_row"`
			Skipped, Discard, Waits bool
			Backfilled              bool
			Offset                  int64
			Position                *int64
			LogEnd                  *int64 `json:"log_end"`
		}
		Rounds []struct {
			Name, Positions string
			SameServer      bool `json:"same_server"`
			SameDatabase    bool `json:"same_database"`
			SameTable       bool `json:"same_table"`
			KeyWaits        bool `json:"key_waits"`
			Then            position.Verdict
		}
		Joins []struct {
			Name      string
			ClusterID string `json:"cluster_id"`
			Topics    []struct {
				Topic   string
				TopicID topicID `json:"topic_id"`
				Marks   []string
			}
			Rows  [][2]string
			Joins bool
		}
	}
	text, err := os.ReadFile("../../sdk/position-cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases.Rows) == 0 || len(cases.Marks) == 0 || len(cases.Starts) == 0 || len(cases.Joins) == 0 || len(cases.Rounds) == 0 || len(cases.Replays) == 0 {
		t.Fatalf("cannot read the cases: %v", err)
	}
	for _, c := range cases.Rows {
		if got := position.RowOf(c.Topic, c.TopicID, c.Partition); got != (position.Row{Stream: c.Stream, Key: c.Key}) {
			t.Errorf("the row of %s is %v", c.Topic, got)
		}
	}
	for _, c := range cases.Marks {
		if got := offsetmeta.MarkOf(c.Metadata, c.Offset, c.TopicID); got != marks[c.Mark] {
			t.Errorf("%q has the mark %d, want %s", c.Metadata, got, c.Mark)
		}
	}
	for _, c := range cases.Starts {
		facts := position.Facts{
			Offset: orNone(c.Offset), Row: orNone(c.Row), Mark: marks[c.Mark], LogStart: c.LogStart, LogEnd: c.LogEnd, Since: c.Since, Assigned: c.Assigned,
		}
		start, row := position.Start(facts)
		if gap := row < c.LogStart; row != c.RowAfter || gap != c.Gap || !gap && start != *c.Start {
			t.Errorf("%s: start %d with the row at %d", c.Name, start, row)
		}
		if first, last, skips := position.Skipped(facts); skips != (c.Skipped != nil) || skips && [2]int64(c.Skipped) != [2]int64{first, last} {
			t.Errorf("%s: skips %d to %d: %t", c.Name, first, last, skips)
		}
	}
	for _, c := range cases.Replays {
		r := position.Replay{HasKey: c.HasKey, HasRow: c.HasRow, Skipped: c.Skipped, Discard: c.Discard, Backfilled: c.Backfilled,
			Offset: c.Offset, Position: orNone(c.Position), LogEnd: orNone(c.LogEnd)}
		if r.Waits() != c.Waits {
			t.Errorf("%s: want waits = %t", c.Name, c.Waits)
		}
	}
	for _, c := range cases.Rounds {
		age := map[string]position.Age{"current": position.Current, "older": position.Older, "none": position.Emptied}[c.Positions]
		if got := position.Judge(position.Findings{SameServer: c.SameServer, SameDatabase: c.SameDatabase, SameTable: c.SameTable, Positions: age, KeyWaits: c.KeyWaits}); got != c.Then {
			t.Errorf("%s: %s, want %s", c.Name, got, c.Then)
		}
	}
	for _, c := range cases.Joins {
		topics, rows := make([]position.Topic, len(c.Topics)), map[position.Row]int64{}
		for i, topic := range c.Topics {
			topics[i] = position.Topic{Name: topic.Topic, ID: topic.TopicID}
			for _, mark := range topic.Marks {
				topics[i].Marks = append(topics[i].Marks, marks[mark])
			}
		}
		for _, row := range c.Rows {
			rows[position.Row{Stream: row[0], Key: row[1]}] = 1
		}
		if position.Joins(c.ClusterID, topics, rows) != c.Joins {
			t.Errorf("%s: want joins = %t", c.Name, c.Joins)
		}
	}
}
