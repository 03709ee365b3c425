// Command confined runs a table of bulk operations in cgroups of 128 MiB, and prints the peak memory of each:
//
//	.ci/check confined
//	CONFINED='-run pebble/backup -dir /var/tmp/confined' .ci/check confined
//
// An operation passes if it succeeds, or if the table allows a refusal and it is refused. It fails if the kernel kills
// a process. The peak is the cgroup's anonymous memory, sampled every 5 ms.
//
// Each process gets a new cgroup below the caller's, which needs root and cgroup v1. The nodes use fixed ports, so the
// step runs this command in .ci/sandbox. Programs that embed the library have GOMEMLIMIT=96MiB; ledgerkv has none.
//
// The rows fill 90% of what btree accepts. Pebble, streams and logs get 800 MiB (-mib). Values have 100 bytes, 30 KB
// or 1 MB. The backlog that is fetched is a quarter larger, and has messages of 1 KiB in 2,000 partitions.
//
// Some operations leave the data for others, and run once. With -dir, later runs reuse that data.
package main
