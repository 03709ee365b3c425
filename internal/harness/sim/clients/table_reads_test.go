package clients

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// form is a way to read a table.
type form string

const (
	formGet   form = "Get"
	formRows  form = "Rows"
	formFirst form = "First"
	formCount form = "Count"
	formPage  form = "Page"
)

// answer is a get or a query, and its result.
type answer struct {
	form form
	// A get reads the key in value. A query selects the rows with a value in an index, or all if index is empty.
	index, value string
	// limit is the most rows that it returns, or 0.
	limit int

	ids   []uint64
	count int
	// notBuilt is set if the query failed with ErrNotBuilt.
	notBuilt bool
}

// tableRead is a call, or a transaction, whose answers must all come from one revision.
type tableRead struct {
	reader  string
	level   model.ReadLevel
	answers []answer
	// migration is the one that the reader declares, if any.
	migration string
	// The revision must be in [oldest, newest].
	oldest, newest model.Revision
	// committed is a revision that was committed before the read began.
	committed    model.Revision
	began, ended time.Time
}

// beginRead returns a linearizable read without answers.
func (w *tables) beginRead(a *actor) tableRead {
	committed := w.history.revision()
	return tableRead{reader: a.name, oldest: committed, newest: math.MaxInt64, committed: committed, began: time.Now()}
}

// keep keeps a read for the check at the end.
func (w *tables) keep(read tableRead) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads = append(w.reads, read)
}

func (read tableRead) describe(start time.Time) string {
	return fmt.Sprintf("the read of %s from %v to %v, at level %v, of a revision in [%d, %d], with migration %q: %+v",
		read.reader, read.began.Sub(start), read.ended.Sub(start), read.level, read.oldest, read.newest,
		read.migration, read.answers)
}

// drawAnswer returns a question of one of the forms.
func (w *tables) drawAnswer(a *actor, forms ...form) answer {
	q := answer{form: pick(a.random, forms...)}
	switch q.form {
	case formGet:
		q.value = w.drawKey(a)
		return q
	case formFirst:
		q.limit = 1
	case formPage:
		q.limit = 1 + a.random.IntN(4)
	}
	q.index = pick(a.random, "", "city", "city", "tag", "tag", "email")
	if q.index == "email" {
		q.value = w.drawEmail(a)
	} else if q.index != "" {
		q.value = pick(a.random, "a", "b")
	}
	return q
}

func (q *answer) query(p people) table.Query[string, string, person] {
	if q.index == "" {
		return p.Query()
	}
	return p.indexes[q.index].Where(q.value)
}

// ask fills in the result of one call at a level.
func (q *answer) ask(ctx context.Context, db model.DB, p people, level model.ReadLevel) (err error) {
	query := q.query(p).At(level)
	switch q.form {
	case formGet:
		err = q.addOne(p.On(db).At(level).Get(ctx, q.value))
	case formRows:
		err = q.addAll(query.Rows(ctx, db))
	case formFirst:
		row, failure := query.First(ctx, db)
		err = q.addOne(row.Value, failure)
	case formCount:
		q.count, err = query.Count(ctx, db)
	case formPage:
		var rows []table.Row[string, person]
		rows, _, err = query.Page(ctx, db, q.limit)
		for _, row := range rows {
			q.ids = append(q.ids, row.Value.ID)
		}
	}
	return q.noteNotBuilt(err)
}

// askIn fills in the result of one call in a transaction, whose level overrides that of the query.
func (q *answer) askIn(tx *client.Tx, p people) (err error) {
	query := q.query(p).At(model.Local)
	switch q.form {
	case formGet:
		err = q.addOne(p.Get(tx, q.value))
	case formRows:
		err = q.addAll(query.RowsIn(tx))
	case formFirst:
		row, failure := query.FirstIn(tx)
		err = q.addOne(row.Value, failure)
	case formCount:
		q.count, err = query.CountIn(tx)
	}
	return q.noteNotBuilt(err)
}

func (q *answer) addOne(row person, err error) error {
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	q.ids = append(q.ids, row.ID)
	return err
}

func (q *answer) addAll(rows iter.Seq2[table.Row[string, person], error]) error {
	for row, err := range rows {
		if err != nil {
			return err
		}
		q.ids = append(q.ids, row.Value.ID)
	}
	return nil
}

// noteNotBuilt turns ErrNotBuilt into a result, which a revision has to explain like any other.
func (q *answer) noteNotBuilt(err error) error {
	q.notBuilt = errors.Is(err, table.ErrNotBuilt)
	if q.notBuilt {
		return nil
	}
	return err
}

// explains reports whether a read may have seen this revision, and all its answers are those. It computes them from
// the rows alone, so an index that was read at another revision than the rows does not pass.
func (s *tableState) explains(read tableRead, revision model.Revision) bool {
	if revision < read.oldest || revision > read.newest {
		return false
	}
	// The program may have seen its migration finish, so only a linearizable read may return rows from before that.
	hasRows := slices.ContainsFunc(read.answers, func(q answer) bool { return !q.notBuilt })
	if hasRows && read.migration != "" && !s.migrated[read.migration] && revision < read.committed {
		return false
	}
	return !slices.ContainsFunc(read.answers, func(q answer) bool { return !s.gives(q, read.began, read.ended) })
}

// gives reports whether an answer has exactly the selected rows, in key order. A row that expired between began and
// ended may be missing.
func (s *tableState) gives(q answer, began, ended time.Time) bool {
	if q.notBuilt {
		return q.index != "" && !s.indexes[q.index].isBuilt()
	}
	var ids []uint64
	expiring := 0
	for _, key := range s.keys {
		switch {
		case !q.selects(key, s.rows[key]), s.hasExpired(key, began):
		case s.hasExpired(key, ended) && !slices.Contains(q.ids, s.rows[key].ID):
			expiring++
		default:
			ids = append(ids, s.rows[key].ID)
		}
	}
	if q.form == formCount {
		return len(ids) <= q.count && q.count <= len(ids)+expiring
	}
	if q.limit > 0 {
		ids = ids[:min(q.limit, len(ids))]
	}
	return slices.Equal(q.ids, ids)
}

func (q *answer) selects(key string, row person) bool {
	if q.form == formGet {
		return key == q.value
	}
	return q.index == "" || slices.Contains(personIndexes[q.index](row), q.value)
}

// countSituations counts what a weak read has met at this revision, which explains it.
func (s *tableState) countSituations(read tableRead, reached *counters) {
	if !kvop.AllowsStale(read.level) || read.oldest != read.newest {
		return // Another revision may have the same answers.
	}
	situations := map[string]bool{
		"stale read":                         read.newest < read.committed,
		"weak read during a migration":       s.migrating,
		"weak read of a restored store":      s.restored,
		"weak read before its own migration": read.migration != "" && !s.migrated[read.migration],
	}
	for _, q := range read.answers {
		index := s.indexes[q.index]
		found := map[string]bool{
			"weak query during its index's build":  index.State == "building" && !index.Lagging && !index.Rebuild,
			"weak query of an index to rebuild":    index.Rebuild,
			"weak query with many pending rows":    index.Lagging && s.pendingRows(q.index) > fewPendingRows,
			"weak get of a row after its deadline": q.form == formGet && s.hasExpired(q.value, read.began),
		}
		for name, is := range found {
			situations[name] = situations[name] || is
		}
	}
	for name, is := range situations {
		if is {
			reached.add(name)
		}
	}
}

// fewPendingRows is the most pending rows that a linearizable query reads without indexing them.
const fewPendingRows = 16

func (s *tableState) pendingRows(index string) (count int) {
	for _, key := range s.keys {
		if _, marked := s.items[markKey(index, s.indexes[index], key)]; marked {
			count++
		}
	}
	return count
}

// markKey returns the key that marks a row as pending in an index.
func markKey(name string, index catalogIndex, row string) string {
	return fmt.Sprintf("people/index/%s/%d/new/%s", name, index.Generation, row)
}
