package workers

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/internal/tickmark"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A job must keep its idempotency key on an instance of release 0.12, which leaves the consumer out of the key. That
// release takes the identity of a message from a tick's header, so a parked copy begins with such a header. A job in
// the stream can't have one. Therefore:
//
//   - While such an instance is a member, each job is parked as it is assigned.
//   - A job whose handler was interrupted is parked, like one that has failed.
//   - While a job is assigned and not parked, the state has guardedFormat, so that such an instance can't schedule.

// needsCopyForKey reports whether release 0.12 would give a job another key.
func (s *scheduler) needsCopyForKey(j *job) bool {
	return j.message != nil && s.record.KeysFrom.Includes(j.message)
}

// needsCopies reports whether an executor takes jobs, and can learn their keys only from copies.
func (s *scheduler) needsCopies(m *member) bool {
	return s.record.KeysFrom != consumerkeys.NoMessages && m.alive && !m.stopping() && !m.report.More.ReadsKeysFrom
}

// copyForKey parks a ready or claimed job if necessary, and reports whether every release now gives it the same key.
func (s *scheduler) copyForKey(j *job) bool {
	if s.needsCopyForKey(j) && s.canPark() {
		s.park(j)
	}
	return !s.needsCopyForKey(j)
}

// copyClaimed lets a member of release 0.12 take over from this scheduler at any time.
func (s *scheduler) copyClaimed() {
	if !slices.ContainsFunc(s.members, s.needsCopies) {
		return
	}
	for _, m := range s.members {
		for _, j := range m.jobs {
			s.copyForKey(j)
		}
	}
}

func (s *scheduler) neededFormat() int {
	for _, m := range s.members {
		if slices.ContainsFunc(m.jobs, s.needsCopyForKey) {
			return guardedFormat
		}
	}
	return format
}

// headersOfCopy returns the headers with which a job's message is parked.
func (s *scheduler) headersOfCopy(j *job) []model.Header {
	if !s.needsCopyForKey(j) {
		return j.message.Headers
	}
	return slices.Concat([]model.Header{s.keyHeader(j.message, j.message.Headers)}, j.message.Headers)
}

// restoreKey undoes headersOfCopy, so that a handler sees the message's own headers.
func (c Consumer) restoreKey(m *model.Message) {
	if len(m.Headers) == 0 || m.Headers[0].Name != tickmark.Header || m.Headers[0] != c.keyHeader(m, m.Headers[1:]) {
		return
	}
	m.Consumer = c.Name
	m.Headers = m.Headers[1:]
	if len(m.Headers) == 0 {
		m.Headers = nil
	}
}

// keyHeader returns the header that makes the key of a message include the consumer.
func (c Consumer) keyHeader(m *model.Message, headers []model.Header) model.Header {
	identity := tickmark.Identity(c.Stream, headers, m.Body, uint64(m.Revision), m.Offset, m.Time, c.Name)
	return model.Header{Name: tickmark.Header, Value: tickmark.Sealed(identity, c.Stream, m.Body)}
}
