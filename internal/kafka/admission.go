package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const problemAdmission = "another database"

// awaitAdmission keeps the member out of a group that has read its topics with another database. As a member it would go on
// from that one's offsets, and take its partitions away.
func (m *Member) awaitAdmission(ctx context.Context) error {
	if m.Positions == nil {
		return nil
	}
	client, err := m.newClient(kgo.ConsumeTopics())
	if err != nil {
		return err
	}
	defer client.Close()
	defer m.abort()
	m.client.Store(client)
	defer wait.AfterFunc(quietJoin, m.logUnreachable)()
	for n := 1; ctx.Err() == nil && !m.admitted(ctx); n++ {
		wait.For(ctx.Done(), min(checkEvery, m.StallAfter/2, m.Backoff.Pause(n)))
	}
	return nil
}

// admitted makes one check, and reports why it has failed.
func (m *Member) admitted(ctx context.Context) bool {
	clusterID, topics, known := m.readMarks(ctx)
	var rows map[position.Row]int64
	read := func(ctx context.Context, db position.Database) (err error) {
		rows, err = m.Positions.Read(ctx, db)
		return err
	}
	if !known || !position.Joins(clusterID, topics, nil) && !m.Applier.Connect(ctx, read) { // Without marks, no row matters.
		return false
	}
	if position.Joins(clusterID, topics, rows) {
		m.Health.Clear(problemAdmission)
		return true
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	err := fmt.Errorf("the group %s has read its topics with another database, and this one has none of its positions\n"+
		"if this is another service or environment, give it another group name\n"+
		"to read the topics again, skipping what this inbox has, run: postrider inbox rewind --group %[2]s --to oldest --topics %[3]s\n"+
		"to go on from Kafka's offsets, run: postrider inbox resume --group %[2]s", m.Group, shellquote.Word(m.Group), strings.Join(names, ","))
	if m.Health.Report(problemAdmission, health.Outage(err)) {
		m.Log.Error("staying out of the group", "error", err)
	}
	return false
}

// readMarks returns the sources that exist. It reports a failure itself.
func (m *Member) readMarks(parent context.Context) (clusterID string, topics []position.Topic, known bool) {
	ctx, cancel := context.WithTimeout(parent, metadataTimeout)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest() // For patterns, it asks for every topic.
	if m.patterns == nil {
		request = metadataRequest(m.Topics)
	}
	response, err := request.RequestWith(ctx, m.client.Load())
	if err != nil {
		if parent.Err() == nil {
			m.reportKafka(err)
		}
		return "", nil, false
	}
	m.Health.Clear(problemKafka)
	sources := slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return t.Topic == nil || t.ErrorCode != 0 || !m.IsSource(*t.Topic)
	})
	if len(sources) == 0 {
		return "", nil, true
	}
	offsets, err := m.groupOffsets(ctx, sources)
	if err != nil {
		if parent.Err() == nil {
			clientHooks{m}.OnGroupManageError(err)
		}
		return "", nil, false
	}
	m.Health.Clear(problemGroup)
	for _, source := range sources {
		t := position.Topic{Name: *source.Topic, ID: source.TopicID}
		for _, p := range offsets[t.Name] {
			t.Marks = append(t.Marks, offsetmeta.MarkOf(*cmp.Or(p.Metadata, new(string)), p.Offset, t.ID))
		}
		topics = append(topics, t)
	}
	return *cmp.Or(response.ClusterID, new(string)), topics, true
}
