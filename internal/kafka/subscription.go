package kafka

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// patterns are what Topics and the client's exclusions mean under kgo.ConsumeRegex.
type patterns struct{ include, exclude []*regexp.Regexp }

// patternsOf returns nil if the topics are names. It leaves invalid options and patterns for the real client to report.
//
// Only a client can read options, and the real one needs the answer before it is created. This one gets no hooks and no
// topics, so the user does not see it and it never connects.
func patternsOf(topics []string, options []kgo.Opt) *patterns {
	options = slices.DeleteFunc(slices.Clone(options), func(o kgo.Opt) bool { _, keep := o.(kgo.ConsumerOpt); return !keep })
	if len(options) == 0 {
		return nil
	}
	// The user's fetch size may be valid only with an option that was left out.
	client, err := kgo.NewClient(append(options, kgo.FetchMaxBytes(1<<20),
		kgo.ConsumeTopics(), kgo.ConsumePartitions(nil), kgo.DisableClientMetrics())...)
	if err != nil {
		return nil
	}
	defer client.Close()
	if regex, _ := client.OptValue(kgo.ConsumeRegex).(bool); !regex {
		return nil
	}
	excluded, _ := client.OptValue(kgo.ConsumeExcludeTopics).([]string)
	return &patterns{compile(topics), compile(excluded)}
}

func compile(expressions []string) (valid []*regexp.Regexp) {
	for _, e := range expressions {
		if re, err := regexp.Compile(e); err == nil {
			valid = append(valid, re)
		}
	}
	return valid
}

func (p *patterns) match(topic string) bool {
	matches := func(re *regexp.Regexp) bool { return re.MatchString(topic) }
	return slices.ContainsFunc(p.include, matches) && !slices.ContainsFunc(p.exclude, matches)
}

// IsSource reports whether the user has subscribed to a topic, whether or not it exists or the member owns any of it.
// The group's topics for failed events are never sources.
func (m *Member) IsSource(topic string) bool {
	if m.patterns == nil {
		return slices.Contains(m.Topics, topic)
	}
	return m.patterns.match(topic) && !slices.Contains(m.retryTopicsWith(m.ReplayTopic, m.DeadLetterTopic), topic)
}

// Sources returns the names of the user's topics. For patterns, they are the matches that the running client knows of.
func (m *Member) Sources() []string {
	if m.patterns == nil {
		return m.Topics
	}
	return slices.DeleteFunc(m.client.Load().GetConsumeTopics(), func(topic string) bool { return !m.IsSource(topic) })
}

// subscription returns the options that make a client read the sources, the retry topics and the replay topic.
func (m *Member) subscription() (options []kgo.Opt) {
	own := m.retryTopicsWith(m.ReplayTopic)
	if m.patterns != nil {
		exactly := func(name string) string { return "^" + regexp.QuoteMeta(name) + "$" }
		for i, name := range own { // As a pattern, "mail.replay" would match another group's "email.replay".
			own[i] = exactly(name)
		}
		if m.DeadLetterTopic != "" && m.patterns.match(m.DeadLetterTopic) {
			options = append(options, kgo.ConsumeExcludeTopics(exactly(m.DeadLetterTopic)))
		}
	}
	return append(options, kgo.ConsumeTopics(slices.Concat(m.Topics, own)...))
}
