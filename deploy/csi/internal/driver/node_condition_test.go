package driver

import (
	"testing"
	"time"
)

func TestEachDeadMountIsReportedButNoVolumeFailsTwiceInARow(t *testing.T) {
	var reports exitReports
	start := time.Now()
	for _, call := range []struct {
		after            time.Duration
		volumeID, target string
		due              bool
	}{
		{0, "a", "one", true},
		{time.Second, "a", "one", false},
		{time.Second, "a", "two", false},
		{time.Second, "b", "three", true},
		{time.Minute, "a", "one", false},
		{time.Minute, "a", "two", true},
		{time.Hour, "a", "one", true},
	} {
		if due := reports.isDue(call.volumeID, call.target, start.Add(call.after)); due != call.due {
			t.Errorf("%+v: got %t", call, due)
		}
	}
	if len(reports.volumes) != 1 || len(reports.targets) != 1 {
		t.Errorf("old reports are stored: %v, %v", reports.volumes, reports.targets)
	}
}
