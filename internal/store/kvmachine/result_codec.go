package kvmachine

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Results of entries, as snapshots and messages between nodes hold them (docs/internals/format/commands.md, "KV
// results").
const (
	resultVersion = 1

	resultDeleted     = 1
	resultDeletedPart = 2
	resultTxn         = 3
	resultInvalid     = 4
	resultRevision    = 5
	resultNotReturned = 6
	resultMissing     = 7
	resultAccess      = 8
	resultBacklog     = 9

	txnResultHeaderSize   = 16 // succeeded, 0, reservations ahead 2, number of operations 4, revision 8
	rangeResultHeaderSize = 12 // more, 0 (3), count 4, number of items 4
	resultItemHeaderSize  = 40 // key length 2, keys only, 0, value length 4, create 8, mod 8, version 8, lease 8
)

// invalidReasons are the named reasons of an InvalidError. Their indexes are stored, so add new
// ones at the end.
var invalidReasons = [...]error{
	nil, model.ErrTooLarge, model.ErrDuplicateWrite, model.ErrUnsupported, kvop.ErrMalformed,
	model.ErrLeaseNotFound, model.ErrLeaseExists, model.ErrSessionEnded, model.ErrQuota,
	model.ErrAccessChanged, model.ErrBadCounter, model.ErrNotFound,
}

// revisionReasons are those of a RevisionError, in the same way.
var revisionReasons = [...]error{model.ErrCompacted, model.ErrFutureRevision}

// AppendResult encodes a result, to be sent to the node on which the caller waits; see
// statemachine.ResultCodec.
func (m *Machine) AppendResult(dst []byte, data any) []byte { return appendResult(dst, data) }

// DecodeResult decodes the output of AppendResult.
func (m *Machine) DecodeResult(b []byte) (data any, err error) { return decodeResult(b) }

// appendResult appends the encoding of a statemachine.Result.Data from Machine.Apply to dst. Equal
// data has equal encodings, and nil has an empty one.
func appendResult(dst []byte, data any) []byte {
	begin := func(kind uint8) []byte { return append(dst, resultVersion, kind, 0, 0) }
	switch data := data.(type) {
	case nil:
		return dst
	case []statemachine.Result: // Only a program that appends a pack itself gets this. It learns the revision.
		return dst
	case Deleted:
		return binary.LittleEndian.AppendUint64(begin(resultDeleted), uint64(data))
	case DeletedPart:
		dst = binary.LittleEndian.AppendUint64(begin(resultDeletedPart), data.Keys)
		return appendText(dst, data.Next)
	case AccessVersion:
		return binary.LittleEndian.AppendUint64(begin(resultAccess), uint64(data))
	case MissingLeases:
		dst = binary.LittleEndian.AppendUint32(begin(resultMissing), uint32(len(data)))
		for _, id := range data {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
		}
		return dst
	case *model.TxnResult:
		return appendTxnResult(begin(resultTxn), data)
	case *model.InvalidError:
		dst = append(begin(resultInvalid), reasonNumber(invalidReasons[:], data.Err), 0, 0, 0)
		return appendText(appendText(dst, data.Field), data.Problem)
	case *model.RevisionError:
		dst = append(begin(resultRevision), reasonNumber(revisionReasons[:], data.Err), 0, 0, 0)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(data.Asked))
		return binary.LittleEndian.AppendUint64(dst, uint64(data.Bound))
	case error:
		if data == errNotReturned {
			return begin(resultNotReturned)
		}
		if data == errBacklog {
			return begin(resultBacklog)
		}
	}
	panic(fmt.Sprintf("kv: an entry gave a %T, which has no encoding: %v", data, data))
}

func reasonNumber(reasons []error, err error) uint8 {
	for i, reason := range reasons {
		if err == reason {
			return uint8(i)
		}
	}
	panic(fmt.Sprintf("kv: the reason %v of a refusal has no number", err))
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(text)))
	return append(dst, text...)
}

// appendTxnResult appends the result of a transaction, or of one that is nested in another.
func appendTxnResult(dst []byte, t *model.TxnResult) []byte {
	dst = binary.LittleEndian.AppendUint16(append(dst, flag(t.Succeeded), 0), uint16(t.Ahead))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(t.Results)))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.Revision))
	for i := range t.Results {
		r := &t.Results[i]
		dst = append(dst, uint8(r.Kind), flag(r.Found), 0, 0)
		switch r.Kind {
		case model.OpAppend:
			dst = binary.LittleEndian.AppendUint64(dst, r.Offset)
		case model.OpDelete, model.OpDeleteRange, model.OpDeleteStream, model.OpTrimStream:
			dst = binary.LittleEndian.AppendUint64(dst, r.Deleted)
		case model.OpAdd:
			dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Sum))
		case model.OpGet:
			if r.Found {
				dst = appendResultItem(dst, &r.Item)
			}
		case model.OpRange:
			dst = append(dst, flag(r.Range.More), 0, 0, 0)
			dst = binary.LittleEndian.AppendUint32(dst, uint32(r.Range.Count))
			dst = binary.LittleEndian.AppendUint32(dst, uint32(len(r.Range.Items)))
			for i := range r.Range.Items {
				dst = appendResultItem(dst, &r.Range.Items[i])
			}
		case model.OpTxn:
			dst = appendTxnResult(dst, r.Txn)
		}
	}
	return dst
}

func appendResultItem(dst []byte, item *model.Item) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(item.Key)))
	dst = append(dst, flag(item.Value == nil), 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(item.Value)))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(item.CreateRevision))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(item.ModRevision))
	dst = binary.LittleEndian.AppendUint64(dst, item.Version)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(item.Lease))
	dst = append(dst, item.Key...)
	return append(dst, item.Value...)
}

func flag(set bool) uint8 {
	if set {
		return 1
	}
	return 0
}

// decodeResult decodes the output of appendResult, and rejects anything else. The result does not
// alias b.
func decodeResult(b []byte) (data any, err error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := newCursor(b)
	if h := r.take("header", 4); h != nil {
		if h[0] != resultVersion {
			return nil, fmt.Errorf("kv: expected a result of version %d, found %d: "+
				"this program is older than the one that wrote it", resultVersion, h[0])
		}
		r.zero("header", h[2:])
		data = r.result(h[1])
	}
	if r.Err == nil && len(r.Rest) != 0 {
		r.fail("end", "found %d bytes more", len(r.Rest))
	}
	var fault *model.InvalidError
	if errors.As(r.Err, &fault) {
		return nil, fmt.Errorf("kv: a result is malformed: %s: %s", fault.Field, fault.Problem) // the request is not at fault
	}
	return data, nil
}

func (r *cursor) result(kind uint8) any {
	switch kind {
	case resultDeleted:
		return Deleted(r.number())
	case resultDeletedPart:
		return DeletedPart{Keys: r.number(), Next: append([]byte{}, r.text()...)}
	case resultTxn:
		return r.txnResult(0)
	case resultInvalid:
		reason := r.reason(invalidReasons[:])
		return &model.InvalidError{Err: reason, Field: string(r.text()), Problem: string(r.text())}
	case resultRevision:
		reason := r.reason(revisionReasons[:])
		return &model.RevisionError{Err: reason, Asked: model.Revision(r.number()), Bound: model.Revision(r.number())}
	case resultNotReturned:
		return errNotReturned
	case resultMissing:
		return r.missingLeases()
	case resultAccess:
		return AccessVersion(r.number())
	case resultBacklog:
		return errBacklog
	}
	r.fail("kind", "expected 1 to %d, found %d", resultBacklog, kind)
	return nil
}

func (r *cursor) missingLeases() MissingLeases {
	h := r.take("leases", 4)
	if h == nil {
		return nil
	}
	missing := make(MissingLeases, r.count("leases", h, 8))
	for i := range missing {
		missing[i] = model.LeaseID(r.number())
	}
	return missing
}

func (r *cursor) number() uint64 {
	if b := r.take("number", 8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *cursor) text() []byte {
	if n := r.take("length", 4); n != nil {
		return r.take("text", int(binary.LittleEndian.Uint32(n)))
	}
	return nil
}

func (r *cursor) reason(reasons []error) error {
	h := r.take("reason", 4)
	if h == nil {
		return nil
	}
	r.zero("reason", h[1:])
	if int(h[0]) >= len(reasons) {
		r.fail("reason", "expected less than %d, found %d", len(reasons), h[0])
		return nil
	}
	return reasons[h[0]]
}

// flag decodes a byte that must be 0 or 1.
func (r *cursor) flag(what string, b byte) bool {
	if b > 1 {
		r.fail(what, "expected 0 or 1, found %d", b)
	}
	return b == 1
}

func (r *cursor) txnResult(depth int) *model.TxnResult {
	if depth > kvlimit.MaxTxnDepth {
		r.fail("transaction", "expected it to be nested at most %d deep, found more", kvlimit.MaxTxnDepth)
		return nil
	}
	h := r.take("transaction", txnResultHeaderSize)
	if h == nil {
		return nil
	}
	r.zero("transaction", h[1:2])
	t := &model.TxnResult{
		Succeeded: r.flag("succeeded", h[0]),
		Revision:  model.Revision(binary.LittleEndian.Uint64(h[8:])),
	}
	t.Ahead = int(binary.LittleEndian.Uint16(h[2:]))
	t.Results = make([]model.OpResult, r.count("operations", h[4:], 4))
	for i := range t.Results {
		r.opResult(&t.Results[i], t.Revision, depth)
	}
	return t
}

func (r *cursor) opResult(result *model.OpResult, revision model.Revision, depth int) {
	h := r.take("operation", 4)
	if h == nil {
		return
	}
	r.zero("operation", h[2:])
	result.Kind, result.Found = model.OpKind(h[0]), r.flag("found", h[1])
	if result.Found && result.Kind != model.OpGet {
		r.fail("found", "expected 0 with %v, found 1", result.Kind)
	}
	switch result.Kind {
	case model.OpPut, model.OpSetRetention, model.OpSetDefaultRetention, model.OpNextRevision:
	case model.OpAppend:
		result.Offset = r.number()
	case model.OpDelete, model.OpDeleteRange, model.OpDeleteStream, model.OpTrimStream:
		result.Deleted = r.number()
	case model.OpAdd:
		result.Sum = int64(r.number())
	case model.OpGet:
		if result.Found {
			result.Item = r.resultItem()
		}
	case model.OpRange:
		result.Range = r.rangeResult(revision)
	case model.OpTxn:
		result.Txn = r.txnResult(depth + 1)
	default:
		r.fail("operation", "expected a kind that this format knows, found %d", h[0])
	}
}

func (r *cursor) rangeResult(revision model.Revision) *model.RangeResult {
	h := r.take("range", rangeResultHeaderSize)
	if h == nil {
		return nil
	}
	r.zero("range", h[1:4])
	result := &model.RangeResult{
		More:     r.flag("more", h[0]),
		Count:    int(binary.LittleEndian.Uint32(h[4:])),
		Revision: revision,
	}
	items := binary.LittleEndian.Uint32(h[8:])
	if uint64(items)*resultItemHeaderSize > uint64(len(r.Rest)) { // check before allocating
		r.fail("items", "expected at least %d bytes for each of %d, found %d", resultItemHeaderSize, items, len(r.Rest))
		return nil
	}
	if items > 0 {
		result.Items = make([]model.Item, items)
	}
	for i := range result.Items {
		result.Items[i] = r.resultItem()
	}
	return result
}

func (r *cursor) resultItem() model.Item {
	h := r.take("item", resultItemHeaderSize)
	if h == nil {
		return model.Item{}
	}
	keyBytes, valueBytes := int(binary.LittleEndian.Uint16(h)), int(binary.LittleEndian.Uint32(h[4:]))
	keysOnly := r.flag("keys only", h[2])
	r.zero("item", h[3:4])
	if keysOnly && valueBytes != 0 {
		r.fail("value", "expected none, found %d bytes", valueBytes)
	}
	key := r.take("key", keyBytes) // On 32 bits, the sum of both lengths could overflow.
	value := r.take("value", valueBytes)
	if r.Err != nil {
		return model.Item{}
	}
	memory := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	item := model.Item{
		Key:            memory[:keyBytes:keyBytes],
		CreateRevision: model.Revision(binary.LittleEndian.Uint64(h[8:])),
		ModRevision:    model.Revision(binary.LittleEndian.Uint64(h[16:])),
		Version:        binary.LittleEndian.Uint64(h[24:]),
		Lease:          model.LeaseID(binary.LittleEndian.Uint64(h[32:])),
	}
	if !keysOnly {
		item.Value = memory[keyBytes:]
	}
	return item
}
