package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// recoverFiles repairs what a kill can leave behind, and refuses other damage, at which kfake would silently cut a file short.
func recoverFiles(ctx context.Context, dir string) error {
	partitions, err := os.ReadDir(filepath.Join(dir, "partitions"))
	if errors.Is(err, fs.ErrNotExist) { // No record has been written yet.
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range []string{"meta.json", topicsFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := cmp.Or(trimLog(filepath.Join(dir, groupsLog)), trimLog(filepath.Join(dir, producerLog))); err != nil {
		return err
	}
	if err := undoCommit(dir); err != nil {
		return err
	}
	_, noSession := os.Stat(filepath.Join(dir, "session_state.json")) // After a clean stop, open transactions go on from this file.
	aborts := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, p := range slices.DeleteFunc(partitions, func(e fs.DirEntry) bool { return !e.IsDir() }) {
		path := filepath.Join(dir, "partitions", p.Name())
		open, err := trimPartition(path)
		if err == nil && len(open) > 0 && noSession != nil {
			aborts.Markers = append(aborts.Markers, abortMarkers(p.Name(), open)...)
			err = remove(filepath.Join(path, snapshotFile)) // Without it, kfake finds these transactions and fences their producers.
		}
		if err != nil {
			return err
		}
	}
	if len(aborts.Markers) == 0 {
		return nil
	}
	if err := writeMarkers(ctx, dir, aborts); err != nil {
		return fmt.Errorf("abort the open transactions: %w", err)
	}
	return nil
}

// abortMarkers takes the name of a partition's directory, which is TOPIC-NUMBER.
func abortMarkers(name string, open openTransactions) (markers []kmsg.WriteTxnMarkersRequestMarker) {
	hyphen := max(strings.LastIndex(name, "-"), 0)
	topic, _ := url.PathUnescape(name[:hyphen])
	number, _ := strconv.ParseInt(name[hyphen+1:], 10, 32)
	for id, epoch := range open {
		markers = append(markers, kmsg.WriteTxnMarkersRequestMarker{ProducerID: id, ProducerEpoch: epoch,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{int32(number)}}}})
	}
	return markers
}

// writeMarkers uses a broker on a port that no client knows. Without a marker, consumers would take the producer's next
// transaction for a part of the aborted one, and the next recovery would take both for committed.
func writeMarkers(ctx context.Context, dir string, req *kmsg.WriteTxnMarkersRequest) error {
	cluster, err := newCluster(dir)
	if err != nil {
		return err
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		return err
	}
	defer client.Close()
	resp, err := req.RequestWith(context.WithoutCancel(ctx), client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	for _, marker := range resp.Markers {
		// A kill may have left the files of a deleted topic.
		if code := marker.Topics[0].Partitions[0].ErrorCode; code != kerr.UnknownTopicOrPartition.Code {
			err = cmp.Or(err, kerr.ErrorForCode(code))
		}
	}
	return err
}
