package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

func loadText(text string) (*config.Loaded, error) {
	return config.Load(config.Options{File: "-", Stdin: strings.NewReader(text)})
}

func TestRecordSettings_RefuseWhatCannotWork(t *testing.T) {
	for text, want := range map[string]string{
		"record: {value: {format: avro}}":                                                                               "needs a schema registry",
		"record: {value: {payload: expand}}":                                                                            "takes the payload as it is",
		`record: {rename_topics: [{match: "(.*)", to: "$1x"}]}`:                                                         `no group "1x"`,
		"record: {rename_topics: [" + strings.Repeat("{match: a, to: b},", 33) + "]}":                                   "more than 32",
		"schema_registry: {url: 'https://u:hunter2@r'}":                                                                 "contains credentials",
		"record: {headers: {add: [{name: copy, column: Payload}]}}\nprotect: {rules: [{event_type: A, mask: [email]}]}": "would publish in clear",
	} {
		_, err := loadText(text)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestRecordSettings_AreNeverIgnoredByAHandMadeRelay(t *testing.T) {
	l, err := loadText("record: {key: {format: json}}")
	require.NoError(t, err)
	encoder := l.Encoder()
	_, failure := encoder.Encode(&event.Event{}, record.Destination{})
	require.Equal(t, "RECORD_NOT_CONVERTED", failure.Code)
}

func TestRecordSettings_RenameWholeMatchesInOrder(t *testing.T) {
	l, err := loadText(`{topic: "${aggregate_type}", record: {rename_topics: [{match: "(.*)Event", to: "t.${1}"}, {match: 't\.(?<x>A)', to: "${x}1"}]}}`)
	require.NoError(t, err)
	require.Empty(t, l.Notices)
	router := l.Router()
	for e, want := range map[*event.Event]string{
		{AggregateType: "AEvent"}: "A1", {AggregateType: "BEvent"}: "t.B", {AggregateType: "Events"}: "Events", {Topic: "OwnEvent"}: "OwnEvent",
	} {
		to, failure := router.Route(e)
		require.Nil(t, failure)
		require.Equal(t, want, to.Topic)
	}
}

func TestRecordSettings_ThatOnlySomeConsumersReadWarn(t *testing.T) {
	for text, want := range map[string]string{
		`record: {profile: cloudevents-binary, source: "urn:"}`:                                              "record.source: Java",
		`record: {profile: cloudevents-binary, headers: {add: [{name: ce_source, value: "/[1]"}]}}`:          "record.headers.add[0]: Java",
		`record: {profile: cloudevents-structured, value: {format: string, fields: [{name: a, column: a}]}}`: "record.value.fields",
	} {
		loaded, err := loadText(text)
		require.NoError(t, err)
		require.Len(t, loaded.Notices, 1)
		require.Contains(t, loaded.Notices[0], want)
	}
}
