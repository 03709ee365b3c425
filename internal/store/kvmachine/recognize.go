package kvmachine

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// IsCommand reports whether the body of an entry is a valid command of a store.
func IsCommand(body []byte) bool {
	var c command
	return c.decode(body, config.HighestFormat) == nil
}

// IsClock reports whether an entry advances the lease clock. The keys that it deletes have expired.
func IsClock(body []byte) bool { return hasKind(body, commandClock) }

// IsSettings reports whether a body is a node's report of its settings, which changes no data.
func IsSettings(body []byte) bool { return hasKind(body, commandSettings) }

// IsTxn reports whether an entry is a transaction.
func IsTxn(body []byte) bool { return hasKind(body, commandTxn) }

// IsPack reports whether an entry holds several puts.
func IsPack(body []byte) bool { return hasKind(body, commandPack) }

// MostRevisions returns how many revisions an entry takes at most, unless it raises the revision.
func MostRevisions(body []byte) model.Revision {
	var c command
	if c.decode(body, config.HighestFormat) != nil {
		return 1
	}
	return model.Revision(max(len(c.puts), 1+nextRevisions(&c.txn)))
}

// nextRevisions counts the operations that begin another revision, in all branches.
func nextRevisions(txn *model.Txn) (n int) {
	for _, op := range slices.Concat(txn.Success, txn.Failure) {
		switch op.Kind {
		case model.OpNextRevision:
			n++
		case model.OpTxn:
			n += nextRevisions(op.Txn)
		}
	}
	return n
}

func hasKind(body []byte, kind uint8) bool {
	var c command
	return c.decode(body, config.HighestFormat) == nil && c.kind == kind
}

// RaisesTo returns the floor to which an entry raises the revision, or 0 if it is another command.
func RaisesTo(body []byte) model.Revision {
	_, rest, err := openEnvelope(body, config.HighestFormat)
	if err != nil || len(rest) == 0 || rest[0] != commandRaise {
		return 0
	}
	var c command
	if c.decode(body, config.HighestFormat) != nil {
		return 0
	}
	return c.revision
}

// RevokedLease returns the lease that an entry revokes, or 0 if it is another command.
func RevokedLease(body []byte) model.LeaseID {
	var c command
	if c.decode(body, config.HighestFormat) != nil || c.kind != commandRevoke {
		return 0
	}
	return c.lease
}

// DeletedRange returns the bounds of an entry's range delete, which may be the only operation of a transaction.
// It returns nil for any other command. The bounds may be parts of body.
func DeletedRange(body []byte) *model.Span {
	var c command
	if c.decode(body, config.HighestFormat) != nil {
		return nil
	}
	op := c.op
	if len(c.txn.Success) == 1 && len(c.txn.Failure) == 0 {
		op = c.txn.Success[0]
	}
	if op.Kind != model.OpDeleteRange {
		return nil
	}
	from, to := op.Range.Bounds()
	return &model.Span{From: from, To: to}
}
