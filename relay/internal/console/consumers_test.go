package console

import (
	"testing"

	"github.com/postrider/postrider/relay/internal/config"
)

// routeByAggregateType uses a template that the name of every topic fits, including those of other services.
func (f deadLetterFixture) routeByAggregateType() { f.server.Config.Topic = "${aggregate_type}" }

// insertNewer adds n sent events of the aggregate type "clicks".
func (f deadLetterFixture) insertNewer(n int) {
	f.exec(`WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ?)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status)
		SELECT 'click-' || i, 'clicks', i, 'Clicked', 'SENT' FROM s`, n)
}

func TestGroupsOfAQuietTopicAreListed(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.routeByAggregateType()
	f.insert("e1", columns{"aggregate_type": "orders", "status": "SENT"})
	f.insertNewer(300)
	f.get("/api/v1/consumers").want(200, `"group":"points"`, `"group":"search"`).without("payroll", "salaries")
}

func TestDeadLettersAreFoundHoweverOldTheirRowsAre(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.routeByAggregateType()
	f.insert("e1", columns{"aggregate_type": "orders", "status": "SENT"})
	f.insertNewer(10_001)
	f.write("points", "orders", "e1", "k")
	f.write("points", "salaries", "private", "k")
	f.write("payroll", "salaries", "e1", "k") // another outbox has used the same event id

	f.get("/api/v1/consumers").want(200, `"group":"points"`, `"event_id":"e1"`).without("payroll", "salaries")
	f.get("/api/v1/deadletters?group=points").want(200, `"event_id":"e1"`).without("private")
	f.get("/api/v1/deadletters?group=payroll").want(404, "unknown_group")
}

func TestAGroupIsFoundByNameBeforeTheTopicsAreReadAgain(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.routeByAggregateType()
	f.get("/api/v1/deadletters?group=points").want(404, "unknown_group")
	f.insert("e1", columns{"aggregate_type": "orders", "status": "SENT"})
	f.write("points", "orders", "e1", "k")
	f.get("/api/v1/deadletters?group=points").want(200, `"event_id":"e1"`)
}

func TestAGroupShowsEveryTopicOfTheOutboxThatItHasDeadLettersFrom(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.insert("e1", columns{"topic": "salaries", "status": "SENT"})
	f.insertNewer(10_001)
	f.write("points", "salaries", "e1", "k")
	f.get("/api/v1/deadletters?group=points").want(200, `"event_id":"e1"`, `"topics":["orders","salaries"]`)
}

func TestGroupsOfConfiguredTopicsNeedNoRows(t *testing.T) {
	for name, configure := range map[string]func(*config.Config){
		"renamed topic": func(c *config.Config) {
			c.Topic, c.Record.RenameTopics = "salaries", []config.Rename{{Match: "salaries", To: "orders"}}
		},
		"route whose match fills its template": func(c *config.Config) {
			c.Topic, c.Routes = "${aggregate_type}", []config.Route{{Topic: "${aggregate_type}s"}}
			c.Routes[0].Match.AggregateType = "order"
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			configure(&f.server.Config.Config)
			f.get("/api/v1/consumers").want(200, `"group":"search"`).without("payroll", "salaries")
		})
	}
}
