package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
)

var sqlitePeer = peer{
	name: "sqlite", version: "modernc.org/sqlite v1.64.0",
	flushes: "the log of one machine, fsync for each transaction",
	settings: []string{
		"journal_mode=WAL, synchronous=FULL and a cache of 112 MiB",
		"prepared statements on one connection, because SQLite has one writer at a time",
		"the inserts that arrive during a commit share the next one",
	},
	open: func(dir string) (database, error) {
		const pragmas = "?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)&_pragma=cache_size(-%d)"
		db, err := sql.Open("sqlite", filepath.Join(dir, "sqlite")+fmt.Sprintf(pragmas, cacheBytes>>10))
		if err != nil {
			return nil, err
		}
		db.SetMaxOpenConns(1)
		return &sqliteDB{DB: db}, nil
	},
}

// sqliteDB passes no context to its statements, because the driver would start a goroutine to watch it.
type sqliteDB struct {
	*sql.DB
	insert, query *sql.Stmt

	// writing is held during the transaction of a group.
	writing sync.Mutex
	mu      sync.Mutex
	// waiting is the group that takes more inserts, or nil.
	waiting *insertGroup
}

// insertGroup has the inserts that share a commit.
type insertGroup struct {
	users []indexed.User
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func (db *sqliteDB) PrepareUsers(context.Context) error {
	_, err := db.Exec(`
		CREATE TABLE IF NOT EXISTS users (
			id INTEGER PRIMARY KEY, org INTEGER, created INTEGER, email TEXT UNIQUE, name TEXT, note TEXT);
		CREATE INDEX IF NOT EXISTS users_by_org ON users (org)`)
	if err != nil {
		return err
	}
	db.insert, err = db.Prepare("INSERT INTO users VALUES (?, ?, ?, ?, ?, ?)")
	if err != nil {
		return err
	}
	db.query, err = db.Prepare("SELECT * FROM users WHERE org = ?")
	return err
}

func (db *sqliteDB) LoadUsers(_ context.Context, users []indexed.User) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	statement := tx.Stmt(db.insert)
	for _, u := range users {
		if err := execInsert(statement, u); err != nil {
			return errors.Join(err, tx.Rollback())
		}
	}
	return tx.Commit()
}

// InsertUser works like bbolt's Batch: if the group fails, each of its inserts is repeated alone.
func (db *sqliteDB) InsertUser(ctx context.Context, user indexed.User) error {
	db.mu.Lock()
	first := db.waiting == nil
	if first {
		db.waiting = &insertGroup{done: make(chan struct{})}
	}
	group := db.waiting
	group.users = append(group.users, user)
	db.mu.Unlock()
	if first {
		db.commit(ctx, group)
	}
	<-group.done
	if group.err != nil {
		return execInsert(db.insert, user)
	}
	return nil
}

func (db *sqliteDB) commit(ctx context.Context, group *insertGroup) {
	db.writing.Lock()
	defer db.writing.Unlock()
	db.mu.Lock()
	db.waiting = nil
	db.mu.Unlock()
	group.err = db.LoadUsers(ctx, group.users)
	close(group.done)
}

func execInsert(statement *sql.Stmt, u indexed.User) error {
	_, err := statement.Exec(u.ID, u.Org, u.Created, u.Email, u.Name, u.Note)
	return err
}

func (db *sqliteDB) QueryUsers(_ context.Context, org int64) (found int, _ error) {
	rows, err := db.query.Query(org)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for rows.Next() {
		var u indexed.User
		if err := rows.Scan(&u.ID, &u.Org, &u.Created, &u.Email, &u.Name, &u.Note); err != nil {
			return found, err
		}
		found++
	}
	return found, rows.Err()
}
