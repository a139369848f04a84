package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each tour is taken with a release and then with the checkout, whose exit codes, HTTP statuses, JSON fields and
// metrics must include those of the release that its manual shows.
func TestUpgrade_KeepsOutput(t *testing.T) {
	t.Parallel()
	for name, tour := range tours {
		t.Run(name, func(t *testing.T) {
			withLastRelease(t, func(t *testing.T, rel *release) {
				rel.on(t, tour.servers, tour.always, func(t *testing.T, r *rig) {
					before := &visit{rig: r, words: rel.find(t, `(\w+)`)}
					before.take(tour)
					now := &visit{rig: newRig(t, r.server), shapes: before.shapes}
					now.set("relay.lanes", "2")
					now.take(tour)
				})
			})
		})
	}
}

func TestUpgrade_ToursCoverEveryCommandAndRoute(t *testing.T) {
	withLastRelease(t, func(t *testing.T, rel *release) {
		var steps string
		for _, tour := range tours {
			for _, step := range tour.steps {
				if line, ok := step.(string); ok {
					steps += line + "\n"
				}
			}
		}
		for command := range rel.commands(t) {
			assert.True(t, regexp.MustCompile(`(?m)^`+command+`\b`).MatchString(steps), "no tour runs %s", command)
		}
		for _, route := range rel.routes(t) {
			assert.True(t, regexp.MustCompile(`(?m)^\w+ `+route+`([? ]|$)`).MatchString(steps), "no tour requests %s", route)
		}
	})
}

// routes returns patterns for the paths that the manual gives programs to call.
func (rel *release) routes(t *testing.T) (patterns []string) {
	for _, path := range rel.find(t, `(?:GET|POST) (/(?:api/v1(?:/[\w{}]+)+|livez|healthz|readyz|metrics))`) {
		patterns = append(patterns, regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, `[^/?]+`))
	}
	return patterns
}

// visit takes a tour. With the release's binary it records the shapes, and with the checkout's it compares them.
type visit struct {
	*rig
	words          []string // those of the release's manual
	shapes         [][]string
	relay, service *process
	variables      map[string]string
}

func (v *visit) startRelay() {
	v.relay = v.start("run")
	v.variables["HTTP"] = v.relay.awaitLog(`"http":"(?:http://)?(127\.0\.0\.1:\d+)`)[1]
}

func (v *visit) take(tour tour) {
	v.variables = map[string]string{"NAME": v.name, "BRIEF": v.briefTopic(), "HANGUP": hangUpAddress(v.t)}
	for _, step := range tour.steps {
		line, ok := step.(string)
		words := strings.Fields(os.Expand(line, func(name string) string { return v.variables[name] }))
		switch {
		case !ok:
			step.(func(*visit))(v)
		case words[0] == "GET" || words[0] == "POST":
			v.request(line, words)
		default:
			v.compare(line, func() []string {
				stdout, _, code := v.run(append(words, "-o", "json")...)
				return append(v.jsonShapes(stdout), fmt.Sprint("exit code ", code))
			})
		}
	}
	if v.relay != nil {
		v.relay.stop()
	}
}

func (v *visit) compare(step string, observe func() []string) {
	v.t.Helper()
	if v.release != nil {
		v.shapes = append(v.shapes, v.documented(observe()))
		return
	}
	got := observe()
	assert.Empty(v.t, lostShapes(got, v.shapes[0]), "%s has lost or changed these; it now has %s", step, got)
	v.shapes = v.shapes[1:]
}

// shapeName matches the name of a metric, or the last field in a JSON path.
var shapeName = regexp.MustCompile(`^(?:# TYPE )?(\w+_\w+?)(?:_bucket|_sum|_count)?(?:[{ ]|$)|^\$\S*\.(\w+)(?:\[\])*(?: |$)`)

// documented leaves out the metrics and fields that the release's manual does not name.
func (v *visit) documented(shapes []string) []string {
	return slices.DeleteFunc(shapes, func(shape string) bool {
		m := shapeName.FindStringSubmatch(shape)
		return m != nil && !slices.Contains(v.words, m[1]+m[2]) && !slices.Contains(v.words, m[1]+"_count")
	})
}

// unsettled matches the API's answers while it is connecting or has old samples, or a job is in progress.
var unsettled = regexp.MustCompile(`"(loading|checking|running)"|"stale":true|_unavailable"`)

func (v *visit) request(step string, words []string) {
	v.t.Helper()
	// Some gauges and samples appear a little later, so the checkout gets time to show what the release did.
	deadline := time.Now().Add(20 * time.Second)
	v.compare(step, func() (shapes []string) {
		v.await(step, func() bool {
			status, contentType, body := v.send(words)
			shapes = append(v.jsonShapes(body), fmt.Sprint("status ", status), contentType)
			if words[1] == "/metrics" {
				shapes = append(shapes, metricShapes(body)...)
			}
			if words[0] == "POST" {
				return true
			}
			return (contentType != "application/json" || !unsettled.MatchString(body)) &&
				(v.release != nil || len(lostShapes(shapes, v.shapes[0])) == 0 || time.Now().After(deadline))
		})
		return shapes
	})
}

// send takes a method, a path and optionally a form.
func (v *visit) send(words []string) (status int, contentType, body string) {
	req, err := http.NewRequestWithContext(v.t.Context(), words[0], "http://"+v.variables["HTTP"]+words[1], strings.NewReader(strings.Join(words[2:], "")))
	require.NoError(v.t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if slices.ContainsFunc(v.env, func(entry string) bool { return strings.Contains(entry, "_OPERATOR_TOKEN_FILE=") }) {
		req.Header.Set("Authorization", "Bearer "+ottosToken)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(v.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(v.t, err)
	contentType, _, _ = strings.Cut(resp.Header.Get("Content-Type"), ";")
	return resp.StatusCode, contentType, string(text)
}

var rigName = regexp.MustCompile(`e2e_[a-z0-9]{12}`)

// jsonShapes lists the paths and types in a document, if text is one. It keeps the ids that later steps refer to.
func (v *visit) jsonShapes(text string) []string {
	var doc any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&doc) != nil {
		return nil
	}
	shapes := map[string]bool{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		if name := map[string]string{"$.plan": "PLAN", "$[].id": "KEY"}[path]; name != "" {
			v.variables[name] = fmt.Sprint(value)
		}
		if shapes[path] = true; value != nil { // null says nothing about the type
			shapes[fmt.Sprintf("%s is %T", path, value)] = true
		}
		switch value := value.(type) {
		case map[string]any:
			for key, member := range value {
				walk(path+"."+rigName.ReplaceAllLiteralString(key, "$NAME"), member)
			}
		case []any:
			for _, item := range value {
				walk(path+"[]", item)
			}
		}
	}
	walk("$", doc)
	return slices.Sorted(maps.Keys(shapes))
}

// lostShapes returns what got lacks of wanted. An empty list of findings or warnings says nothing about its items,
// and a position has an ordinal only if its relay happened to stop inside a transaction.
func lostShapes(got, wanted []string) []string {
	return slices.DeleteFunc(missingFrom(got, wanted), func(shape string) bool {
		last := strings.LastIndex(shape, "[]")
		return strings.Contains(shape, "position.ordinal") || last > len("$") && slices.Contains(got, shape[:last]) && !slices.Contains(got, shape[:last]+"[]")
	})
}

var (
	metricSample = regexp.MustCompile(`(?m)^((?:outbox|inbox)_\w+)(\{.*\})? `)
	labelValue   = regexp.MustCompile(`\b(le|state|result|class|denied|retriable)="[^"]*"|(\w+)="(?:[^"\\]|\\.)*"`)
)

// metricShapes lists the type of each metric and the labels of each series. It keeps the label values that queries select by.
func metricShapes(page string) []string {
	shapes := regexp.MustCompile(`(?m)^# TYPE .*$`).FindAllString(page, -1)
	for _, m := range metricSample.FindAllStringSubmatch(page, -1) {
		shapes = append(shapes, m[1]+labelValue.ReplaceAllStringFunc(m[2], func(label string) string {
			if name := labelValue.FindStringSubmatch(label)[2]; name != "" {
				return name
			}
			return label
		}))
	}
	slices.Sort(shapes)
	return slices.Compact(shapes)
}
