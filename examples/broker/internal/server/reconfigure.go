package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
)

const updateBrokerConfig remoting.Code = 25

// maxUpdateBytes bounds the body of that request.
const maxUpdateBytes = 64 << 10

// overrides are the keys that were changed at run time. They apply to all brokers of the group, and
// take precedence over their files.
type overrides struct {
	keys map[string]string
	// applied is the file's configuration with those keys.
	applied  *config.Config
	revision kv.Revision
}

func (b *Broker) decodeOverrides(_ string, item kv.Item) (overrides, error) {
	var keys map[string]string
	if err := json.Unmarshal(item.Value, &keys); err != nil {
		return overrides{}, err
	}
	b.log.Info("updateBrokerConfig overrides the file; -k clearOverride -v KEY removes an override", "keys", keys)
	applied := b.config.With(keys)
	return overrides{keys, &applied, item.ModRevision}, nil
}

// current returns the configuration with the changes made at run time. Do not modify it.
func (b *Broker) current() *config.Config {
	if o, err := b.overrides.Peek().Get(""); err == nil {
		return o.applied
	}
	return &b.config
}

// permission returns the permission bits that brokerPermission leaves to topics.
func (b *Broker) permission() int {
	c, perm := b.current(), allPermissions
	if c.NoRead {
		perm &^= permRead
	}
	if c.NoWrite {
		perm &^= permWrite
	}
	return perm
}

func (b *Broker) configuration(request) *remoting.Command {
	c := *b.current()
	c.ID = b.slaveNumber()
	if b.master.Load() != nil {
		c.ID = 0
	}
	answer := done()
	answer.Body = []byte(c.Properties())
	return answer
}

// updateConfig changes all keys of a request, or none. Tools can send it to slaves too.
func (b *Broker) updateConfig(r request) *remoting.Command {
	if len(r.Body) > maxUpdateBytes {
		return illegal(fmt.Errorf("the body of this request has at most %d bytes, found %d",
			maxUpdateBytes, len(r.Body)))
	}
	changes, err := config.ParseChanges(string(r.Body))
	if err != nil {
		return remoting.Answer(remoting.NoPermission, "nothing was changed: "+err.Error())
	}
	ctx, cancel := context.WithTimeout(r.ctx, appendTimeout)
	defer cancel()
	if err := b.storeOverrides(ctx, changes); err != nil {
		return refusal(err)
	}
	b.registrar.Flush(r.ctx)
	return done()
}

// storeOverrides merges changes into the stored overrides. An empty value removes an override.
func (b *Broker) storeOverrides(ctx context.Context, changes map[string]string) error {
	key := []byte(configKey)
	for {
		old, err := b.syncOverrides(ctx)
		if err != nil {
			return err
		}
		all := map[string]string{}
		maps.Copy(all, old.keys)
		maps.Copy(all, changes)
		maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
		value, err := json.Marshal(all)
		if err != nil {
			return err
		}
		result, err := b.store.Txn(ctx, kv.If(kv.ModRevision(key).Equals(old.revision)).Then(kv.Put(key, value)))
		if err != nil {
			return err
		}
		if result.Succeeded {
			_, err := b.overrides.Wait(ctx, result.Revision)
			return err
		}
	}
}

// syncOverrides waits until the newest overrides apply, and returns them.
func (b *Broker) syncOverrides(ctx context.Context) (overrides, error) {
	snapshot, err := b.overrides.Sync(ctx)
	if err != nil {
		return overrides{}, err
	}
	o, err := snapshot.Get("")
	if isNotFound(err) {
		return overrides{}, nil
	}
	return o, err
}
