package table_test

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func (m *modelRun) delete(p *modelProgram, key int) {
	m.note("%s deletes %d", p.name, key)
	require.NoError(m.t, kv.Update(m.ctx, p.db, func(tx *kv.Tx) error {
		p.delete(tx, key)
		return nil
	}))
	delete(m.rows, key)
}

// deleteSelected deletes the rows from a key on by a query in a transaction: all, or those with that row's value in
// an index. The transaction has deleted one row before, which the query must not count.
func (m *modelRun) deleteSelected(p *modelProgram, first int) {
	q, field, number := p.all, "", 0
	indexed := slices.Sorted(maps.Keys(p.where))
	if i := m.random.IntN(len(indexed) + 1); i < len(indexed) {
		field = indexed[i]
		number = m.rows[first][field]
		q = p.where[field](number)
	}
	earlier := m.random.IntN(2 * modelKeys)
	m.note("%s deletes %d, and then %q = %d from %d on", p.name, earlier, field, number, first)
	var count int
	err := kv.Update(m.ctx, p.db, func(tx *kv.Tx) (err error) {
		p.delete(tx, earlier)
		count, err = q.deleteIn(tx, first)
		return err
	})
	if (p.retired[field] && errors.Is(err, table.ErrNotBuilt)) || !m.answered(p, err, nil) {
		return
	}
	delete(m.rows, earlier)
	before := len(m.rows)
	for key := range m.view(p, field, number) {
		if key >= first {
			delete(m.rows, key)
		}
	}
	require.Equal(m.t, before-len(m.rows), count)
}

// recreate deletes and puts a row in one transaction, which erases the fields that the program lacks.
func (m *modelRun) recreate(p *modelProgram, key int) {
	row := m.drawRow(p, "deletes and puts", key)
	err := kv.Update(m.ctx, p.db, func(tx *kv.Tx) error {
		p.delete(tx, key)
		p.putAll(tx, key, row)
		return nil
	})
	delete(m.rows, key)
	m.wrote(p, key, row, err, nil)
}

// expire puts a row with a TTL or loads it with a deadline, and waits. The store deletes the row a little later.
func (m *modelRun) expire(p *modelProgram, key int) {
	row := m.drawRow(p, "puts and outlives", key)
	write, opts := p.put, table.PutOptions{TTL: time.Second}
	if key%2 == 0 {
		write, opts = p.load, table.PutOptions{Deadline: time.Now().Add(time.Second).Truncate(time.Microsecond)}
	}
	if m.wrote(p, key, row, write(m.ctx, p.db, key, row, opts), nil) {
		time.Sleep(time.Second)
		delete(m.rows, key)
		m.expired[key] = true
	}
}
