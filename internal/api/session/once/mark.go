package once

import (
	"context"
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A wrapper of a store may replace the context, so a transaction carries its request or its session
// too. The mark is one more span in the spare capacity of Reservation.Spans. Copies of the Txn keep it,
// but no encoding sees it. It is recognized by the address of markTag, which a remote caller can't send.
var markTag [1]byte

// Mark returns txn as the write w of a session. The zero Write asks for the implicit session, as
// Request does.
func Mark(txn model.Txn, w session.Write) model.Txn {
	mark := model.Span{From: markTag[:]}
	if w.ID != 0 {
		mark.To = make([]byte, 0, 24)
		for _, n := range [...]uint64{w.ID, w.Sequence, w.Acknowledged} {
			mark.To = binary.LittleEndian.AppendUint64(mark.To, n)
		}
	}
	spans := make([]model.Span, len(txn.Reservation.Spans)+1)
	n := copy(spans, txn.Reservation.Spans)
	spans[n] = mark
	txn.Reservation.Spans = spans[:n]
	return txn
}

// MarkOf returns the Write that was passed to Mark, and whether txn has a mark.
func MarkOf(txn *model.Txn) (w session.Write, marked bool) {
	spans := txn.Reservation.Spans
	if cap(spans) != len(spans)+1 {
		return w, false
	}
	mark := spans[:cap(spans)][len(spans)]
	if len(mark.From) == 0 || &mark.From[0] != &markTag[0] {
		return w, false
	}
	if mark.To != nil {
		w.ID = binary.LittleEndian.Uint64(mark.To)
		w.Sequence = binary.LittleEndian.Uint64(mark.To[8:])
		w.Acknowledged = binary.LittleEndian.Uint64(mark.To[16:])
	}
	return w, true
}

// Restore returns ctx with the request or the session of a marked transaction, if ctx has lost it.
func Restore(ctx context.Context, txn *model.Txn) context.Context {
	w, marked := MarkOf(txn)
	switch {
	case !marked || session.Of(ctx) != (session.Write{}):
		return ctx
	case w.ID != 0:
		return session.With(ctx, w)
	case Requested(ctx):
		return ctx
	}
	return Request(ctx)
}
