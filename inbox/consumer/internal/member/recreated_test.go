package member

import "testing"

// With Options.Start at Latest, a partition of a topic that counted as the old one would skip the new topic's records.
func TestTopicIDs_ARebalanceKnowsARecreatedTopicBeforeTheWatch(t *testing.T) {
	t.Parallel()
	ids, first, second, untold := New(Config{}).topicIDs, [16]byte{1}, [16]byte{2}, [16]byte{}
	if ids.recreated("t", first) || ids.note("t", first) || ids.recreated("t", first) || ids.recreated("t", untold) {
		t.Fatal("the first topic counts as recreated")
	}
	if !ids.recreated("t", second) {
		t.Fatal("a new id counts only once the watch has noted it")
	}
	if !ids.note("t", second) || !ids.recreated("t", untold) {
		t.Fatal("the watch misses the new id")
	}
	if ids.note("t", first) || ids.note("t", second) {
		t.Fatal("stale metadata counts as another recreation")
	}
}
