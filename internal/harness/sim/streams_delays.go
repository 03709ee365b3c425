package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var delayHeader = model.Header{Name: consumerkeys.AfterHeader, Value: "1h"}

// firstDelayed returns the offset of the first delayed message that is retained, or Next.
func (x *streamState) firstDelayed() uint64 {
	if i, _ := slices.BinarySearch(x.delayed, x.First); i < len(x.delayed) {
		return x.delayed[i]
	}
	return x.Next
}

// judgeHeld checks whether a branch had to be refused because of a delayed message. The model knows neither
// segments nor the stream clock, so some cases allow either result.
func (s *streamModel) judgeHeld(taken []takenOp, refused bool, pending int) error {
	allowance := s.world.Plan.Streams.Tuning.HeldAllowance
	justified := false
	for _, t := range taken {
		if t.op.Kind != model.OpAppend {
			continue
		}
		now := &s.stream(t.op.Stream).now
		var held uint64
		for _, m := range now.messages[now.firstDelayed():] {
			held += uint64(m.Size())
		}
		keep := now.Retention.KeepBytes
		tooLarge := func(size uint64) bool { return keep > 0 && size > keep+max(keep, allowance) }
		if !refused && pending == 0 && tooLarge(held) {
			return fmt.Errorf("a delayed message holds %d bytes, and the stream still grows: %+v", held, now.StreamInfo)
		}
		mayBeTooOld := now.Retention.KeepFor > 0 && now.Bytes > allowance
		justified = justified || (held > 0 && (tooLarge(now.Bytes) || mayBeTooOld))
	}
	if refused && !justified {
		return errors.New("an append is refused, although no stream is held far beyond its limits")
	}
	if refused {
		s.world.coverage.once(heldStreamRefused)
	}
	return nil
}
