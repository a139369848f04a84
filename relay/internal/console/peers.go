package console

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/console/journal"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	jobHeartbeat = time.Second
	// jobSilence is how long a job can go without a heartbeat before its relay counts as gone.
	jobSilence = 30 * time.Second
	// topicsEvery keeps the list of topics from expiring.
	topicsEvery = time.Hour
	// lastShareWait is how long a relay that stops tries to share the topics and traffic of its last seconds.
	lastShareWait = 2 * time.Second
)

// peers shares plans, jobs and traffic with the outbox's other relays. A nil *peers shares nothing.
type peers struct {
	s       *Server
	self    string
	journal *journal.Topic
	stop    context.CancelFunc
	done    chan struct{}

	mergedTo map[string]time.Time // each relay's latest point; guarded by the journal, which visits one record at a time
}

// message is one record of the journal. The first one about a job decides which relay runs it.
type message struct {
	From       string
	Plan       *plan
	Job        *job
	Cancel, By string
	Points     []overview.Point
	Topics     []string
}

func newPeers(s *Server) *peers {
	ctx, stop := context.WithCancel(context.Background())
	p := &peers{s: s, self: rand.Text(), journal: journal.New(s.Config, s.Log), stop: stop, done: make(chan struct{}),
		mergedTo: map[string]time.Time{}}
	go p.shareTraffic(ctx)
	return p
}

func (p *peers) close() {
	if p != nil {
		p.stop()
		select {
		case <-p.done:
		case <-time.After(ops.TimeLimit(lastShareWait)):
		}
		p.journal.Close()
		<-p.done
	}
}

func (p *peers) send(effort journal.Effort, m message) error {
	if p == nil {
		return errors.ErrUnsupported
	}
	m.From = p.self
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(m); err != nil {
		return err
	}
	return p.journal.Append(effort, b.Bytes())
}

// sync applies what the relays have written. After an error, this relay goes on with what it knows.
func (p *peers) sync(effort journal.Effort) error {
	if p == nil {
		return nil
	}
	err := p.journal.ReadNew(effort, func(written time.Time, value []byte) {
		var m message
		if gob.NewDecoder(bytes.NewReader(value)).Decode(&m) == nil { // others are from a newer version
			p.apply(m, written)
		}
	})
	if err == nil {
		p.s.jobs.stopSilent()
	}
	return err
}

func (p *peers) apply(m message, written time.Time) {
	js, own := &p.s.jobs, m.From == p.self
	switch {
	case m.Job != nil && own:
		js.noteClaim(m.Job.ID)
	case m.Job != nil:
		m.Job.owner, m.Job.heard = m.From, written
		js.update(m.Job)
	case m.Cancel != "":
		_, _ = js.cancel(m.Cancel, m.By) // it may be forgotten by now
	case own:
	case m.Plan != nil:
		m.Plan.shared = true
		js.keepPlan(p.s.bind(m.Plan))
	default:
		// A write that timed out is repeated, although it may have arrived.
		fresh := slices.DeleteFunc(m.Points, func(point overview.Point) bool { return !point.Time.After(p.mergedTo[m.From]) })
		if len(fresh) > 0 {
			p.mergedTo[m.From] = fresh[len(fresh)-1].Time
		}
		p.s.Overview.Traffic().Merge(fresh, m.Topics)
	}
}

// learn catches up with the other relays. It fails if id is unknown here and may be a plan or job of theirs.
func (p *peers) learn(id string) error {
	if p == nil {
		return nil
	}
	if action, _ := p.s.jobs.selection(id); action != "" {
		_ = p.sync(journal.Once)
		return nil
	}
	if err := p.sync(journal.Persist); !journal.Refused(err) { // a relay that is refused works alone
		return err
	}
	return nil
}

// claim lets this relay start a shared plan, unless another has asked first.
func (p *peers) claim(id, actor, reason string) error {
	if p == nil {
		return nil
	}
	draft := p.s.jobs.draft(id, actor, reason)
	if draft == nil {
		return nil
	}
	if err := p.send(journal.Persist, message{Job: draft}); err != nil {
		return err
	}
	return p.sync(journal.Persist)
}

func notCoordinated(cause error) error {
	return &httpError{status: http.StatusServiceUnavailable, key: "job.not_coordinated", cause: cause}
}

func (p *peers) shareTraffic(ctx context.Context) {
	defer close(p.done)
	var sentTo, announced time.Time
	var known int
	for stopping := false; !stopping; {
		if !task.Sleep(ctx, overview.Step) {
			stopping = true
		}
		points, topics := p.s.Overview.Traffic().Since(sentTo)
		if len(topics) == known && time.Since(announced) < topicsEvery {
			topics = nil
		}
		if len(points)+len(topics) == 0 || p.send(journal.Once, message{Points: points, Topics: topics}) != nil {
			continue
		}
		if len(points) > 0 {
			sentTo = points[len(points)-1].Time
		}
		if topics != nil {
			known, announced = len(topics), time.Now()
		}
	}
}
