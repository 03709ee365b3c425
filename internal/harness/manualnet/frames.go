package manualnet

import (
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// frameCopy is a frame on its way from one node to another in memory.
type frameCopy struct {
	kind       uint8
	head, body []byte
}

// copyFrame copies a frame, as sender and receiver may both change their slices.
func copyFrame(f *transport.Frame) frameCopy {
	p := frameCopy{kind: f.Kind}
	if len(f.Head) > 0 {
		p.head = append(make([]byte, 0, len(f.Head)), f.Head...)
	}
	for _, piece := range f.Body {
		p.body = append(p.body, piece...)
	}
	return p
}

// duplicateFrame copies a frame that is delivered twice.
func duplicateFrame(p frameCopy) frameCopy {
	return frameCopy{kind: p.kind, head: append([]byte(nil), p.head...), body: append([]byte(nil), p.body...)}
}

func (p frameCopy) bytes() int { return len(p.head) + len(p.body) }

// copyFrames checks and copies a batch.
func copyFrames(frames []transport.Frame) ([]frameCopy, int, error) {
	copies, bytes := make([]frameCopy, 0, len(frames)), 0
	for i := range frames {
		if kind := frames[i].Kind; kind == 0 || kind > transport.MaxKind {
			return nil, 0, &wire.FrameError{Part: wire.PartKind, Offset: -1, Found: uint64(kind)}
		}
		p := copyFrame(&frames[i])
		if err := (wire.Limits{}).Check(uint64(len(p.head)), uint64(len(p.body))); err != nil {
			return nil, 0, err
		}
		copies = append(copies, p)
		bytes += p.bytes()
	}
	return copies, bytes, nil
}
