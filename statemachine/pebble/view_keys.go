package pebble

import "github.com/ledgerkv/ledgerkv/statemachine"

// UseBuffer gives the view memory for its copy of an item. The view may use it until it is closed.
func (v *view) UseBuffer(buf []byte) { v.points.copied = buf }

// GetEach calls fn with the item of each key, until fn returns false. That of a missing key is zero. An item is valid
// only during the call, which saves Get's copy.
func (v *view) GetEach(keys [][]byte, fn func(statemachine.Item) bool) error {
	if err := v.enter(); err != nil {
		return err
	}
	defer v.leave()
	for i, key := range keys {
		if i%prefetchKeys == 0 {
			v.engine.store.cache.prefetch(v.scope, keys[i:min(i+prefetchKeys, len(keys))], nil)
		}
		ev, err := v.points.get(key, v.revision)
		if err != nil {
			return v.engine.store.health.check(err)
		}
		ev.Item.Key = key
		if ev.Deleted {
			ev.Item = statemachine.Item{}
		}
		if !fn(ev.Item) {
			break
		}
	}
	return nil
}
