package main

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
)

// shape is a kind of backlog. A zero field leaves the flag or the default in place.
type shape struct {
	name               string
	topics, partitions int // Each topic has that many partitions.
	keys, size         int
}

var shapes = map[string]shape{
	"":        {},
	"8":       {partitions: 8},
	"240":     {topics: 20, partitions: 12},
	"one-key": {partitions: 8, keys: 1},
	"8kB":     {partitions: 8, size: 8000},
}

// eachShape returns the settings for each of -shapes.
func (s settings) eachShape() (all []settings, err error) {
	for name := range strings.SplitSeq(s.shapes, ",") {
		shaped, known := s, false
		if shaped.shape, known = shapes[strings.TrimSpace(name)]; !known {
			return nil, fmt.Errorf("-shapes: unknown shape %q, see -help", name)
		}
		shaped.shape.name, shaped.keys, shaped.size = name, cmp.Or(shaped.shape.keys, s.keys), cmp.Or(shaped.shape.size, s.size)
		all = append(all, shaped)
	}
	if s.shapes != "" && !strings.HasPrefix(s.database, "postgres") {
		return nil, fmt.Errorf("-shapes needs a postgres:// database")
	}
	return all, nil
}

// topicOf keeps each key in one topic.
func (b *tailBed) topicOf(key string) string {
	return b.topics[crc32.ChecksumIEEE([]byte(key))%uint32(len(b.topics))]
}
