package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// replays returns what a group's replay topic holds, if it exists, and how far the group has read each partition.
func (t *Topic) replays(ctx context.Context, group string) (r *reader, parts map[int32]extent, readTo map[int32]int64, err error) {
	if r, err = newReader(ctx, t.c, group+replaySuffix); isDeleted(err) {
		return r, nil, nil, nil
	} else if err != nil {
		return r, nil, nil, err
	}
	offsets, err := kadm.NewClient(t.c).FetchOffsets(ctx, group)
	if err = cmp.Or(err, offsets.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return r, nil, nil, fmt.Errorf("read the offsets of group %s: %w", group, err)
	}
	parts, err = r.Committed(ctx)
	readTo = map[int32]int64{}
	for partition, e := range parts {
		readTo[partition] = e.From
		// An offset of an earlier topic with this name says nothing about these records.
		if o, ok := offsets.Lookup(r.Topic, partition); ok && o.At <= e.To && offsetmeta.MarkOf(o.Metadata, o.At, r.ID()) != position.Stale {
			readTo[partition] = max(o.At, e.From)
		}
	}
	return r, parts, readTo, err
}

func explainReplays(group string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) {
		return diagnosis.Permission.New("topic "+group+replaySuffix,
			"this user is not authorized to see what its group has read").Wrap(err).Say("grant Read on it, and Describe on the group")
	}
	return err
}
