package stream

import (
	"context"
	"errors"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Rekey makes the idempotency keys of a consumer with [ConsumerInfo.OldKeys] include its name. That applies to the
// messages that are appended later, so no job changes its key. The consumer may be running. Rekey reports whether it
// has changed anything, and fails with ErrNoConsumer if the consumer does not exist.
//
// Call it once no program of release 0.12 runs the consumer, because such a program brings the old keys back.
func Rekey(ctx context.Context, db model.DB, stream, name string) (changed bool, _ error) {
	id := consumerID{stream, name}
	if err := id.validate(); err != nil {
		return false, err
	}
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		item, err := tx.Get(id.recordKey())
		if errors.Is(err, model.ErrNotFound) {
			return id.wrap(ErrNoConsumer)
		}
		r, err := decodeRecord(item) // Any other error of the read has failed tx.
		if err != nil || r.KeysFrom != consumerkeys.NoMessages {
			return err
		}
		tx.Put(id.recordKey(), consumerkeys.Rekeyed(item.Value))
		tx.OnCommit(func(model.Revision) { changed = true })
		return nil
	})
	return changed, err
}

// warnOfSharedKeys logs if another consumer gets the same idempotency keys. It ignores errors, since a consumer needs
// no right to read the others, and meets any other error again.
func (id consumerID) warnOfSharedKeys(ctx context.Context, db model.DB, log *slog.Logger) {
	if own, err := db.Get(ctx, id.recordKey()); err != nil || !hasOldKeys(own) {
		return
	}
	for item, err := range consumerkeys.Scan(ctx, db, consumerkeys.OfStream(id.stream)) {
		if err != nil {
			return
		}
		other, ok := parseKey(item.Key)
		if ok && other != id && consumerkeys.IsRecord(item.Key) && hasOldKeys(item) {
			log.Warn("another consumer of the stream gets the same idempotency keys; "+
				`to change them for later messages, use "ledgerkv stream rekey" or stream.Rekey`, "other", other.name)
			return
		}
	}
}

func hasOldKeys(record model.Item) bool {
	r, err := decodeRecord(record)
	return err == nil && r.KeysFrom == consumerkeys.NoMessages
}
