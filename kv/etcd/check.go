package etcd

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// checkTxn refuses a transaction that etcd would refuse regardless of the store's contents.
func (l Limits) checkTxn(r *pb.TxnRequest) error {
	if countOps(r, 0) > kvlimit.MaxOps { // the checks below take quadratic time
		return rpctypes.ErrGRPCTooManyOps
	}
	if proto.Size(r) > l.requestBytes() {
		return rpctypes.ErrGRPCRequestTooLarge
	}
	if err := l.checkFields(r); err != nil {
		return err
	}
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		if _, err := writesOf(branch); err != nil {
			return err
		}
	}
	return nil
}

// countOps counts the operations at all levels. Nesting that is too deep counts as too many.
func countOps(r *pb.TxnRequest, depth int) int {
	if depth > kvlimit.MaxTxnDepth {
		return kvlimit.MaxOps + 1
	}
	n := len(r.Success) + len(r.Failure)
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if inner := op.GetRequestTxn(); inner != nil {
				n += countOps(inner, depth+1)
			}
		}
	}
	return n
}

func (l Limits) checkFields(r *pb.TxnRequest) error {
	if max(len(r.Compare), len(r.Success), len(r.Failure)) > l.txnOps() {
		return rpctypes.ErrGRPCTooManyOps
	}
	for _, c := range r.Compare {
		if len(c.Key) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
	}
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if err := l.checkOp(op); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l Limits) checkOp(op *pb.RequestOp) error {
	switch op := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return checkRange(op.RequestRange)
	case *pb.RequestOp_RequestPut:
		return l.checkPut(op.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		if len(op.RequestDeleteRange.Key) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
		return nil
	case *pb.RequestOp_RequestTxn:
		return l.checkFields(op.RequestTxn)
	}
	return rpctypes.ErrGRPCKeyNotFound // etcd's error for an empty operation
}

// span is an interval of keys, without an upper bound if to is nil.
type span struct{ from, to []byte }

func (s span) has(key []byte) bool {
	return bytes.Compare(s.from, key) <= 0 && (s.to == nil || bytes.Compare(key, s.to) < 0)
}

func spanOf(r *pb.DeleteRangeRequest) span {
	from, to := interval(r.Key, r.RangeEnd)
	return span{from, to}
}

// writes are the keys that a branch may put, and the spans that it may delete.
type writes struct {
	puts    map[string]bool
	deletes []span
}

func (w *writes) put(key []byte) error {
	if w.puts[string(key)] || w.deleted(key) {
		return rpctypes.ErrGRPCDuplicateKey
	}
	w.puts[string(key)] = true
	return nil
}

func (w *writes) deleted(key []byte) bool {
	for _, s := range w.deletes {
		if s.has(key) {
			return true
		}
	}
	return false
}

// writesOf refuses a branch that may put a key twice, or put and delete it. Deletes may overlap,
// and the branches of a nested transaction may put the same key.
func writesOf(ops []*pb.RequestOp) (*writes, error) {
	w := &writes{puts: map[string]bool{}}
	for _, op := range ops {
		if r := op.GetRequestDeleteRange(); r != nil {
			w.deletes = append(w.deletes, spanOf(r))
		}
	}
	for _, op := range ops {
		r := op.GetRequestTxn()
		if r == nil {
			continue
		}
		then, err := writesOf(r.Success)
		if err != nil {
			return nil, err
		}
		instead, err := writesOf(r.Failure)
		if err != nil {
			return nil, err
		}
		for key := range then.puts {
			if err := w.put([]byte(key)); err != nil {
				return nil, err
			}
		}
		for key := range instead.puts {
			if then.puts[key] && !w.deleted([]byte(key)) {
				continue
			}
			if err := w.put([]byte(key)); err != nil {
				return nil, err
			}
		}
		w.deletes = append(append(w.deletes, then.deletes...), instead.deletes...)
	}
	for _, op := range ops {
		if r := op.GetRequestPut(); r != nil {
			if err := w.put(r.Key); err != nil {
				return nil, err
			}
		}
	}
	return w, nil
}

// without returns the parts of s that are in none of the others.
func (s span) without(others []span) []span {
	left := []span{s}
	for _, o := range others {
		var next []span
		for _, part := range left {
			if (o.to != nil && bytes.Compare(o.to, part.from) <= 0) ||
				(part.to != nil && bytes.Compare(part.to, o.from) <= 0) {
				next = append(next, part)
				continue
			}
			if bytes.Compare(part.from, o.from) < 0 {
				next = append(next, span{part.from, o.from})
			}
			if o.to != nil && (part.to == nil || bytes.Compare(o.to, part.to) < 0) {
				next = append(next, span{o.to, part.to})
			}
		}
		left = next
	}
	return left
}
