// Package bank has the transactions with which tables and jobs are compared with PostgreSQL. They use the tables of
// pgbench: accounts, tellers, branches and a history. A system implements Bank, and keeps a Tally of its commits, with
// which the stored Totals are checked.
package bank
