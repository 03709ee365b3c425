package workers

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// storeName returns the Message.Store of the consumer's messages. The copy of a parked message lacks it, and only a
// read of the stream can tell it through a user's wrapper. That read names its store even if it fails.
func (c Consumer) storeName(ctx context.Context) (string, error) {
	if name := c.Origin.Store().Group; name != "" {
		return name, nil
	}
	opts := model.StreamReadOptions{Limit: 1, SkipRemoved: true}
	_, err := c.DB.ReadStream(c.Origin.Trace(openbatch.Unrelated(ctx)), c.Stream, opts)
	if name := c.Origin.Store().Group; name != "" {
		return name, nil
	}
	return "", err
}
