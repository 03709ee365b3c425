package txn

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// diagnoseTimeout limits the search for the contended keys after the context has ended.
	diagnoseTimeout = 250 * time.Millisecond
	// maxNamed limits the keys and ranges in an error.
	maxNamed = 8
)

// checkedRead is a key or range that an Update has read, and the comparisons that hold while it is
// unchanged.
type checkedRead struct {
	interval
	countOnly bool
	compares  []model.Compare
}

func (tx *Tx) reads() []checkedRead {
	var reads []checkedRead
	for _, e := range tx.buffer.all() {
		if e.read {
			keys := interval{e.key, successor(e.key)}
			reads = append(reads, checkedRead{keys, false, []model.Compare{e.unchanged()}})
		}
	}
	for _, s := range tx.spans {
		reads = append(reads, checkedRead{s.interval, s.countOnly, s.appendUnchanged(nil, tx.revision)})
	}
	return reads
}

// outdated returns the reads whose result has changed.
func (tx *Tx) outdated(ctx context.Context, reads []checkedRead) ([]checkedRead, error) {
	groups := make([][]model.Compare, len(reads))
	for i, r := range reads {
		groups[i] = r.compares
	}
	holds, _, err := tx.evaluate(ctx, groups)
	var outdated []checkedRead
	for i := range holds {
		if !holds[i] {
			outdated = append(outdated, reads[i])
		}
	}
	return outdated, err
}

// evaluate reports for each group of one or two comparisons whether it holds now. It also returns the
// store's revision.
func (tx *Tx) evaluate(ctx context.Context, groups [][]model.Compare) (holds []bool, at model.Revision, _ error) {
	for chunk := range slices.Chunk(groups, kvlimit.MaxOps/3) {
		ops := make([]model.Op, len(chunk))
		for i, compares := range chunk {
			ops[i] = model.Nested(model.If(compares...))
		}
		var result model.TxnResult
		var err error
		tx.unlocked(func() { result, err = tx.db.Txn(ctx, model.Do(ops...)) })
		if err != nil {
			return nil, 0, err
		}
		if len(result.Results) != len(ops) {
			return nil, 0, fmt.Errorf("txn: expected %d results, found %d", len(ops), len(result.Results))
		}
		for _, r := range result.Results {
			holds = append(holds, r.Txn.Succeeded)
		}
		at = result.Revision
	}
	return holds, at, nil
}

// endedBy reports whether err is due to the end of ctx.
func endedBy(ctx context.Context, err error) bool {
	if deadline, ok := ctx.Deadline(); ctx.Err() == nil && (!ok || time.Now().Before(deadline)) {
		return false
	}
	return fault.Is(err, context.DeadlineExceeded) || fault.Is(err, context.Canceled) ||
		fault.Is(err, once.ErrUncertain)
}

// gaveUp returns the error of a transaction whose context has ended. conflicted is the last attempt
// that conflicted with a writer, or nil.
func (tx *Tx) gaveUp(conflicted *Tx, cause error) error {
	var where string
	if conflicted != nil {
		where = conflicted.contended()
	}
	var outcome string
	if !fault.Is(cause, once.ErrUncertain) {
		outcome = "; " + fault.NotCommitted
	}
	return keylog.Errorf("txn: gave up after %d conflicts%s%s: %w",
		tx.contention.conflicts, where, outcome, fault.Reason(cause))
}

// limitClaim replaces an error's claim that nothing was done. That is true of one request, but the function of an
// Update may have written without its Tx, which Update can't notice. Other errors stay as they are, as does the
// function's own, because programs may compare them.
func (tx *Tx) limitClaim(err error) error {
	if err == nil || tx.readOnly || tx.ownError || fault.Is(err, once.ErrUncertain) {
		return err
	}
	text := fault.Text(err)
	if strings.Contains(text, fault.NotCommitted) || fault.Text(fault.Reason(fault.Contain(err))) == text {
		return err
	}
	return fmt.Errorf("%w; %s", fault.Reason(err), fault.NotCommitted)
}

// contended returns a phrase that names the keys on which an attempt has conflicted. The result of a
// commit does not say which comparison failed, so it asks the store if there are several candidates.
func (tx *Tx) contended() string {
	reads := tx.reads()
	yielded := tx.contention.ahead > 0
	if len(reads) > 1 || yielded {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), diagnoseTimeout)
		defer cancel()
		if outdated, _ := tx.outdated(ctx, reads); len(outdated) > 0 { // On an error, name the candidates.
			return nameKeys(outdated, " and ")
		}
	}
	if !yielded {
		return nameKeys(reads, " or ")
	}
	written := slices.Clone(tx.buffer.cleared)
	for _, e := range tx.buffer.writesIn(interval{}) {
		written = append(written, interval{e.key, successor(e.key)})
	}
	return nameKeys(written, " or ") + ", which another Update has reserved"
}

func nameKeys[T fmt.Stringer](keys []T, conjunction string) string {
	if len(keys) == 0 {
		return ""
	}
	var names []string
	for _, k := range keys[:min(len(keys), maxNamed)] {
		names = append(names, k.String())
	}
	if len(keys) > maxNamed {
		names = append(names, fmt.Sprintf("%d more", len(keys)-maxNamed))
	}
	return " on " + strings.Join(names, conjunction)
}
