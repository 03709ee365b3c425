package server

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/cursors"
	"github.com/ledgerkv/ledgerkv/kv"
)

// resetKeys is the prefix of resets/GROUP/TOPIC/QUEUE, which has the offset of a reset until a
// consumer has followed it.
const resetKeys = "resets/"

func resetKey(offsetKey string) string { return resetKeys + strings.TrimPrefix(offsetKey, offsetKeys) }

// reset sets offsets by their keys, so that running consumers follow, and saves them.
func (p *progress) reset(ctx context.Context, offsets map[string]int64) error {
	p.mu.Lock()
	err := p.cursors.CheckLimit(slices.Collect(maps.Keys(offsets)))
	if err == nil {
		for key, offset := range offsets {
			p.cursors.Reset(key, offset)
			p.unsaved[key], p.unsaved[resetKey(key)] = offset, offset
		}
	}
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return p.save(ctx)
}

// overwrite sets and saves an offset for an operator. It replaces a reset that is still waiting.
func (p *progress) overwrite(ctx context.Context, key string, offset int64) error {
	p.mu.Lock()
	_, waiting := p.cursors.Waiting(key)
	if !waiting {
		p.cursors.Forget(key)
	}
	p.mu.Unlock()
	if waiting {
		return p.reset(ctx, map[string]int64{key: offset})
	}
	if err := p.commit(ctx, key, offset); err != nil {
		return err
	}
	return p.save(ctx)
}

// loadResets loads the resets that earlier masters have left. A reset has ended if the offset has
// moved, as it does under an older master that does not support resets.
func (p *progress) loadResets(ctx context.Context) error {
	found, err := p.store.Range(ctx, kv.RangeOptions{Prefix: []byte(resetKeys)})
	if err != nil {
		return err
	}
	for _, item := range found.Items {
		key := offsetKeys + string(item.Key[len(resetKeys):])
		offset, err := savedNumber(ctx, p.store, key, kv.Local)
		if err != nil && !isNotFound(err) {
			return err
		}
		p.mu.Lock()
		if err == nil && string(item.Value) == strconv.FormatInt(offset, 10) {
			p.cursors.Reset(key, offset)
		} else {
			p.unsaved[string(item.Key)] = removed
		}
		p.mu.Unlock()
	}
	return nil
}

// beginPull wraps cursors.Table.Begin. It removes the key of a reset that the pull has followed.
func (p *progress) beginPull(key string, offset, committed int64, wake func()) (*cursors.Pull, int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, waiting := p.cursors.Waiting(key)
	pull, target := p.cursors.Begin(key, offset, committed, wake)
	if waiting && pull != nil {
		p.unsaved[resetKey(key)] = removed
	}
	return pull, target
}

func (p *progress) endPull(pull *cursors.Pull, next int64) (target int64, redirect bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cursors.End(pull, next)
}

func (p *progress) pulled(key string) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cursors.Pulled(key)
}

// forgetTopic drops the cursors and resets of a topic that is deleted.
func (p *progress) forgetTopic(topic string) {
	p.forgetCursors(func(key string) bool {
		_, of := groupAndTopic(key)
		return of == topic
	})
}

func (p *progress) forgetCursors(match func(key string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, key := range p.cursors.ForgetFunc(match) {
		p.unsaved[resetKey(key)] = removed
	}
}

// forgetGroup removes a group's offsets, start marks and resets.
func (p *progress) forgetGroup(ctx context.Context, group string) error {
	owned := func(key string) bool {
		owner, _ := groupAndTopic(key)
		return owner == group
	}
	p.forgetCursors(owned)
	if err := p.removeAll(ctx, offsetKeys+group+"/", owned); err != nil {
		return err
	}
	return p.removeAll(ctx, startKeys+group+"/", owned)
}

// removeAll removes the matching keys with a prefix, whether they are saved or not.
func (p *progress) removeAll(ctx context.Context, prefix string, match func(key string) bool) error {
	p.mu.Lock()
	for key := range p.unsaved {
		if strings.HasPrefix(key, prefix) && match(key) {
			p.unsaved[key] = removed
		}
	}
	p.mu.Unlock()
	page := kv.RangeOptions{Limit: savedAtOnce, KeysOnly: true}
	page.From, page.To = kv.RangeOptions{Prefix: []byte(prefix)}.Bounds()
	for {
		found, err := p.store.Range(ctx, page)
		if err != nil {
			return err
		}
		for _, item := range found.Items {
			if key := string(item.Key); match(key) {
				p.set(key, removed)
			}
		}
		if err := p.save(ctx); err != nil || !found.More {
			return err
		}
		page.From = append(found.Items[len(found.Items)-1].Key, 0)
	}
}
