package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// noticeTime is long enough for a relay of any release to record its last event, or that its server is down.
	noticeTime = 8 * time.Second
	// deliveryLimit is how long a running relay may publish nothing before its outcome is "waits".
	deliveryLimit = time.Minute
)

var moveCommand = regexp.MustCompile(`lanes reset|source resume`)

// write adds events of one key, which Kafka should get.
func (d *drill) write(n int) {
	for range n {
		d.insert(1, 1)
		d.want = append(d.want, d.written)
	}
}

// inKafka returns the numbers of the published events. It reads payloads, because event ids may be row ids.
func (d *drill) inKafka() (numbers []int) {
	for _, record := range d.records() {
		var payload struct{ N int }
		require.NoError(d.t, json.Unmarshal(record.Value, &payload))
		numbers = append(numbers, payload.N)
	}
	return numbers
}

// prepareLog lets the owner create the publication that a relay asks for, and a relay store its first position.
func (d *drill) prepareLog() {
	if !d.is("log-only") && !d.is("tail") {
		return
	}
	if _, log, code := d.run("run", "--until-drained"); code != 0 {
		d.exec(regexp.MustCompile(`CREATE PUBLICATION .*`).FindString(finalError(log)))
		d.drainLog()
	}
}

// relayAndStop publishes the events that precede an operation. Later commands are those of the version under test.
func (d *drill) relayAndStop() {
	d.prepareLog()
	d.write(2)
	d.drainLog()
	d.endPreparation()
}

// relay is like relayAndStop, but leaves the relay running.
func (d *drill) relay() *process {
	d.prepareLog()
	d.write(2)
	p := d.start("run", "--set", "relay.name=first")
	d.awaitSettled(p)
	d.endPreparation()
	return p
}

func (d *drill) awaitSettled(p *process) {
	d.await("the events to be published and marked", func() bool {
		require.False(d.t, p.hasExited())
		return len(d.inKafka()) >= len(d.want) && (d.is("log-only") || d.count("status <> 'SENT'") == 0)
	})
}

func (d *drill) endPreparation() {
	require.Equal(d.t, d.want, d.inKafka())
	if d.is("pruned") {
		d.exec("DELETE FROM " + d.table)
	}
	d.release = d.subject
}

// outcomeOf compares Kafka with what it had before a relay ran, and with what it should have.
func (d *drill) outcomeOf(code int, before []int) outcome {
	switch got := d.inKafka(); {
	case code == 0 && slices.Equal(got, d.want):
		return delivers
	case code == 0 && len(got) < len(d.want):
		return skips
	case code == 5 && slices.Equal(got, before):
		return stops
	default:
		return outcome(fmt.Sprintf("exits with %d, and Kafka has %v of %v", code, got, d.want))
	}
}

// attempt drains the outbox. The checkout's doctor must predict whether that is refused, and with which remedy.
func (d *drill) attempt() (result outcome, refusal string) {
	before, advice := d.inKafka(), d.doctorsAdvice()
	_, log, code := d.run("run", "--until-drained")
	if refusal = finalError(log); d.subject == nil {
		require.Equal(d.t, moveCommand.FindString(refusal), moveCommand.FindString(advice), "doctor disagrees with run:\n%s", advice)
	}
	return d.outcomeOf(code, before), refusal
}

func (d *drill) doctorsAdvice() string {
	if d.subject != nil {
		return ""
	}
	report, _, _ := d.diagnose()
	return fmt.Sprint(report.Findings)
}

// finalError returns the error that ends a log, if any.
func finalError(log string) string {
	_, text, _ := strings.Cut("\n"+log, "\npostrider: ")
	return text
}

// resume writes an event and starts production's relay.
func (d *drill) resume() outcome {
	d.write(1)
	return d.drain()
}

// drain starts production's relay. If the checkout's stops, the command that it prints must let it deliver.
func (d *drill) drain() outcome {
	result, refusal := d.attempt()
	if result == stops && d.subject == nil {
		d.pasteRemedy(refusal)
		cured, _ := d.attempt()
		require.Equal(d.t, delivers, cured, "after the remedy in: %s", refusal)
	}
	return result
}

func (d *drill) pasteRemedy(refusal string) {
	d.pasteCommand(refusal, "("+moveCommand.String()+")", "--yes")
}

// follow writes an event, and sees what a running relay does.
func (d *drill) follow(p *process) outcome {
	before, began := d.inKafka(), time.Now()
	d.write(1)
	late := func() bool { return time.Since(began) > deliveryLimit }
	d.await("an outcome", func() bool { return p.hasExited() || late() || slices.Contains(d.inKafka(), d.written) })
	if late() {
		return waits
	}
	result := d.outcomeOf(p.stop(), before)
	if result == stops && d.subject == nil {
		require.Regexp(d.t, moveCommand, finalError(p.stderr.String()))
		require.Equal(d.t, stops, d.drain(), "when it is started again")
	}
	return result
}

// replace stops the old relay once the new one has started, as a rolling update does, and they have run side by side.
func (d *drill) replace(old, next *process, overlap time.Duration) outcome {
	require.NotRegexp(d.t, moveCommand, d.doctorsAdvice())
	d.await("the new relay to start", func() bool { return next.hasExited() || next.reportsStarted() })
	select {
	case <-next.Done:
	case <-time.After(overlap):
	}
	d.write(1)
	d.awaitSettled(old)
	require.Zero(d.t, old.stop())
	return d.follow(next)
}

// tryCopy starts a relay on a copy that has production's settings and an event of its own.
func (d *drill) tryCopy() outcome {
	d.write(1)
	result, refusal := d.attempt()
	if result == stops {
		require.Contains(d.t, refusal, "unique outbox.name")
	}
	return result
}

// requireSeparable checks that a copy delivers once it has followed its error's advice, and that production still does.
func (d *drill) requireSeparable(staging *drill) {
	staging.useOwnTopic()
	staging.set("outbox.name", staging.name)
	staging.exec("DELETE FROM outbox_events")
	if d.is("log-only") {
		staging.ok("source", "reset", "--no-snapshot", "--yes")
	}
	require.Equal(d.t, delivers, staging.resume(), "the copy under its own name")
	require.Equal(d.t, delivers, d.resume(), "production")
}

func (d *drill) useOwnTopic() {
	d.name, d.want = d.name+"_staging", nil
	d.connectKafka()
	d.set("topic", d.name)
}

func (p *process) hasExited() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// reportsStarted asks the chart's probe. Unlike get, it allows for a relay that is exiting.
func (p *process) reportsStarted() bool {
	listen := regexp.MustCompile(`"http":"(?:http://)?(127\.0\.0\.1:\d+)`).FindStringSubmatch(p.stderr.String())
	if listen == nil {
		return false
	}
	resp, err := http.Get("http://" + listen[1] + "/readyz?started")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
