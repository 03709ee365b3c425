// Package offlinetest makes the stopped clusters that tests recover, restore and salvage. [Run] provides a [Lost]
// cluster, in virtual time and on disks in memory. Only tests use this package.
package offlinetest
