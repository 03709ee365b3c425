package server

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// openMirrors starts the in-memory copies of the topics, the consumer groups and the overrides.
func (b *Broker) openMirrors(ctx context.Context) {
	b.settings = newSettings(b.store, mirrorPrefix(ctx, b, topicKeys, decodeTopic), b.master.Load)
	b.subgroups = subgroups.NewCatalog(b.store, mirrorPrefix(ctx, b, subgroups.KeyPrefix, subgroups.Decode))
	b.overrides = mirrorPrefix(ctx, b, configKey, b.decodeOverrides)
}

// mirrorPrefix mirrors the keys with a prefix under the rest of their names, until ctx is done. The
// broker registers again after each change.
func mirrorPrefix[V any](
	ctx context.Context, b *Broker, prefix string, decode func(name string, item kv.Item) (V, error),
) *mirror.Mirror[string, V] {
	// A slave has to serve its topics without a master, however stale they are.
	options := mirror.Options{Prefix: []byte(prefix), Local: true, StaleAfter: time.Hour}
	m := mirror.NewTyped(ctx, b.localStore, options, mirror.Codec[string, V]{
		EncodeKey: func(name string) ([]byte, error) { return []byte(prefix + name), nil },
		Decode: func(item kv.Item) (string, V, error) {
			name := string(item.Key[len(prefix):])
			value, err := decode(name, item)
			return name, value, err
		},
		Shared: true, // Each request reads these values, and none modifies them.
	})
	b.loops.Go(func() {
		defer m.Close()
		for range m.Updates(ctx) { // stopWithStore reports a failed store
			b.registrar.Update()
		}
	})
	return m
}
