package restores

import (
	"fmt"
	"testing"
	"time"
)

// These runs have fixed traps, for the orders of events that few seeds draw.

var fourNodes = shape{size: 4, voters: 3}

func playCopy(t *testing.T, s shape, traps ...trap) {
	r := newRun(1)
	r.simulate(t, s, func() { r.restoreGroup(r.allGroups()[0], atATime, traps) })
	r.requireStruck(t, traps)
}

func playCluster(t *testing.T, s shape, traps ...trap) {
	r := newRun(1)
	r.simulate(t, s, func() { r.restoreCluster(0, traps) })
	r.requireStruck(t, traps)
}

func (r *run) requireStruck(t *testing.T, traps []trap) {
	for _, x := range traps {
		if _, struck := r.reached.Load(string(x.fault)); !struck {
			t.Errorf("no node has run into %+v", x)
		}
	}
}

func TestACopyOutlivesTheFirstNodeThatLoadsIt(t *testing.T) {
	playCopy(t, fourNodes,
		trap{step: download, fault: othersCantRead, lasts: 5 * time.Second},
		trap{step: success, fault: nodeLoss})
}

func TestAnEmptyReplicaOfACopyAnswersOnlyWithAllData(t *testing.T) {
	playCopy(t, shape{size: 3, large: true}, trap{step: download, fault: readsFail, lasts: 5 * time.Second})
}

func TestADropDuringTheLoadLeavesNoFiles(t *testing.T) {
	playCopy(t, fourNodes,
		trap{step: download, fault: othersCantRead, lasts: 5 * time.Second},
		trap{step: claim, fault: drop})
}

func TestANodeThatHasLostItsDiskOpensWhatItLoads(t *testing.T) {
	r := newRun(1)
	r.simulate(t, shape{size: 3, voters: 3}, func() {
		m := r.nodes[2]
		r.crash(m)
		r.cluster.Wipe(m.index)
		r.start(m)
		r.checkRecovery()
		r.restoreGroup(r.allGroups()[0], latest, nil)
	})
}

func TestThePostponedGroupsOutlastAPowerCut(t *testing.T) {
	for _, voters := range []int{0, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			playCluster(t, shape{size: 4, voters: voters}, trap{step: listing, fault: blackout, lasts: time.Second})
		})
	}
}

// After the power cut, only the archive has the list of the postponed groups.
func TestNoFounderIsListedWhileTheArchiveCannotBeRead(t *testing.T) {
	playCluster(t, fourNodes,
		trap{step: listing, fault: blackout, lasts: time.Second},
		trap{step: listing, fault: noneCanRead, lasts: 20 * time.Second})
}

func TestTheArchiveKeepsTheGroupsThatWait(t *testing.T) {
	playCluster(t, fourNodes,
		trap{step: listing, fault: noneCanRead, lasts: 10 * time.Second},
		trap{step: claim, fault: secondLoss})
}

// The founder is cut off from the catalog that has just begun, so the other founders are listed before it.
func TestNoProgramTakesANameBeforeTheFounderHasRecordedIt(t *testing.T) {
	for _, voters := range []int{0, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			playCluster(t, shape{size: 4, voters: voters},
				trap{step: catalogStart, fault: founderIsolation, lasts: 5 * time.Second})
		})
	}
}

func TestARestoreResumesOnceAFullDiskHasSpace(t *testing.T) {
	for _, at := range []trap{{step: founding}, {step: commitPoint}, {step: commitPoint, skip: 8}, {step: listing}} {
		t.Run(fmt.Sprint(at.step, at.skip), func(t *testing.T) {
			playCluster(t, fourNodes, trap{step: at.step, skip: at.skip, fault: fullDisk, lasts: 30 * time.Second})
		})
	}
}

func TestAGroupThatLeavesAFullNodeBeforeItOpensLeavesNoFiles(t *testing.T) {
	playCluster(t, fourNodes, trap{step: adoption, fault: fullDisk, lasts: 30 * time.Second})
}
