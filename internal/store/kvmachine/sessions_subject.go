package kvmachine

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A sum or an offset does not name its key or stream, so no port can tell whether a user may see it.
// A session therefore keeps such a result with its subject, and returns it only to a command with the
// same subject, whose rights have been checked on the same names.
const (
	// subjectMark begins a subject. No result begins with it.
	subjectMark = 0
	subjectSize = 1 + 16
)

// appendSubject appends the mark and a digest of the counters and streams that the command changes,
// or nothing if there are none.
func (c *command) appendSubject(dst []byte) []byte {
	if c.kind != commandTxn {
		return dst
	}
	var scratch [256]byte
	names := appendSubjectNames(scratch[:0], &c.txn)
	if len(names) == 0 {
		return dst
	}
	digest := sha256.Sum256(names)
	return append(append(dst, subjectMark), digest[:subjectSize-1]...)
}

func appendSubjectNames(dst []byte, t *model.Txn) []byte {
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			switch op := &ops[i]; {
			case op.Kind == model.OpAdd:
				dst = binary.LittleEndian.AppendUint16(append(dst, uint8(op.Kind)), uint16(len(op.Key)))
				dst = append(dst, op.Key...)
			case op.Kind.OnStreams():
				dst = append(append(dst, uint8(op.Kind), uint8(len(op.Stream))), op.Stream...)
			case op.Kind == model.OpTxn:
				dst = appendSubjectNames(dst, op.Txn)
			}
		}
	}
	return dst
}

// split returns the subject of a kept result, which may be empty, and the encoded result.
func (r *keptResult) split() (subject, result []byte) {
	rest := r.value[resultHeaderSize:]
	if len(rest) < subjectSize || rest[0] != subjectMark {
		return nil, rest
	}
	return rest[:subjectSize], rest[subjectSize:]
}
