package offsetmeta

import (
	"strings"
	"testing"
	"time"
)

func TestEncode_KeepsTheOldestEventOfEachPartitionWithinTheBrokersLimit(t *testing.T) {
	t.Parallel()
	events := make([]Event, 10)
	for i := range events {
		events[i] = Event{Offset: int64(i), Failure: Failure{ID: strings.Repeat("i", 255), Type: strings.Repeat("t", 255)}}
	}
	whole := Report{DeadLetterTopic: strings.Repeat("d", 249), Partitions: []Partition{{Number: 0, Keys: 10, Events: events}, {Number: 1, Keys: 10, Events: events}}}
	text := whole.Encode()
	got, _ := Decode(text)
	if len(text) > 1024 || len(got.Partitions) != 2 || len(whole.Partitions[0].Events) != 10 {
		t.Fatalf("%d bytes for %d partitions", len(text), len(got.Partitions))
	}
	for _, p := range got.Partitions {
		if p.Keys != 10 || len(p.Events) == 0 || p.Events[0].Offset != 0 {
			t.Errorf("got %+v", p)
		}
	}
}

func TestEncode_KeepsOneEventOfEachKindWithItsNames(t *testing.T) {
	t.Parallel()
	now := Stamp(time.Now())
	for keys, want := range map[int]int{3: 3, 6: 4, 10: 4} {
		events := make([]Event, keys)
		for i := range events {
			events[i] = Event{Offset: int64(1e6 + i), Since: now, Overdue: true,
				Failure: Failure{Kind: RetryAfter, Attempts: 12, Next: now, ID: strings.Repeat("u", 36), Type: "OrderPlaced"}}
		}
		events[keys-1].Kind = NoHandler
		text := Report{At: now, DeadLetterTopic: "points.dead", Partitions: []Partition{{Keys: keys, Events: events}}}.Encode()
		got, _ := Decode(text)
		p := got.Partitions[0]
		if len(text) > 1024 || p.Keys != keys || len(p.Events) != want || p.Events[0] != events[0] || p.Events[want-1] != events[keys-1] {
			t.Errorf("%d keys give %d events in %d bytes", keys, len(p.Events), len(text))
		}
	}
}

func TestEncode_FitsNamesThatGrowInJSON(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("<", 255)
	for _, f := range []Failure{{ID: long}, {Type: long}, {Origin: long}} {
		text := Report{Partitions: []Partition{{Keys: 1, Events: []Event{{Failure: f}}}}}.Encode()
		if got, _ := Decode(text); len(text) > 1024 || f.Origin == "" && len(got.Partitions[0].Events) != 1 {
			t.Errorf("got %d bytes: %.150s", len(text), text)
		}
	}
}

func TestDecode_ReadsWhatPythonsClientCommits(t *testing.T) {
	t.Parallel()
	if r, ok := Decode(`postrider waiting={"dead_letter_topic":"g.dead"}` + "\x00"); !ok || r.DeadLetterTopic != "g.dead" {
		t.Errorf("got %+v, %v", r, ok)
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "kgo-1", "postrider", "postrider dead-letter-topic=a", "postrider waiting={", `postrider waiting={"partitions":[{"events":[{}]}]}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, metadata string) {
		r, ok := Decode(metadata)
		if ok && !strings.HasPrefix(metadata, "postrider") || !ok && (r.DeadLetterTopic != "" || r.Partitions != nil) {
			t.Errorf("%q gives %+v, %t", metadata, r, ok)
		}
		if strings.HasPrefix(r.Encode(), "postrider dead-letter-topic=") {
			t.Error("released tools would take a report for the name of a topic")
		}
	})
}

func TestEncode_GivesUpAnErrorsClassBeforeAnotherKindOfWait(t *testing.T) {
	t.Parallel()
	var events []Event
	for _, kind := range []string{RetryAfter, NoHandler, Database, Timeout, Pool, Forward} {
		events = append(events, Event{Failure: Failure{Kind: kind, Class: strings.Repeat("c", 80), Place: strings.Repeat("p", 80)}})
	}
	got, _ := Decode(Report{Partitions: []Partition{{Events: events}}}.Encode())
	if kept := got.Partitions[0].Events; len(kept) != len(events) || kept[0] != events[0] {
		t.Errorf("got %+v", kept)
	}
}

func TestCodeName_LetsNoTextThrough(t *testing.T) {
	t.Parallel()
	for name, kept := range map[string]bool{"*net.OpError": true, "my-app.py:12": true, "Outer$Inner": true, "订单错误": true,
		"no account 7": false, "a\x1b": false, `struct { A int "tag" }`: false, strings.Repeat("a", 81): false} {
		if got := CodeName(name); (got == name) != kept || !kept && got != "" {
			t.Errorf("%q gives %q", name, got)
		}
	}
}
