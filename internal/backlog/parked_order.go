package backlog

import (
	"sync"
	"time"
)

const (
	// A key's order is read in parts of orderPart ids, or of smallOrderPart once maxOrdered are remembered in all.
	orderPart, smallOrderPart, maxOrdered = 1000, 16, 100_000
	orderLasts                            = 5 * time.Second
)

// ParkedOrder remembers the first parked ids of keys, in the order in which they were parked. The table has no index for that
// order, so reading it for each replay would cost the square of a key's letters. It is safe for concurrent use.
type ParkedOrder struct {
	mu    sync.Mutex
	ids   map[[2]string][]string // By topic and key.
	total int
	began time.Time
	era   int // It grows whenever everything is forgotten.
}

// Forget drops all ids, also those that are being read.
func (o *ParkedOrder) Forget() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forget()
}

func (o *ParkedOrder) forget() {
	o.ids, o.total, o.began = map[[2]string][]string{}, 0, time.Now()
	o.era++
}

// First returns a key's first id that has not been dropped, or "" if it has no row. It calls read if none is remembered.
func (o *ParkedOrder) First(key [2]string, read func(limit int) ([]string, error)) (string, error) {
	o.mu.Lock()
	if o.ids == nil || time.Since(o.began) > orderLasts {
		o.forget()
	}
	ids, era, limit := o.ids[key], o.era, orderPart
	if o.total >= maxOrdered {
		limit = smallOrderPart
	}
	if o.mu.Unlock(); len(ids) > 0 {
		return ids[0], nil
	}
	ids, err := read(limit)
	if err != nil || len(ids) == 0 {
		return "", err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if era == o.era {
		o.total += len(ids) - len(o.ids[key])
		o.ids[key] = ids
	}
	return ids[0], nil
}

// Drop passes over a key's first id, whose row is gone.
func (o *ParkedOrder) Drop(key [2]string, id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ids := o.ids[key]; len(ids) > 0 && ids[0] == id {
		o.ids[key] = ids[1:]
		o.total--
	}
}
