package volume

import "testing"

func TestSnapshotParameters(t *testing.T) {
	for value, want := range map[string]bool{"instant": false, "perFile": true, " per-file ": true} {
		got, err := ParseSnapshotParameters(map[string]string{"consistency": value,
			"csi.storage.k8s.io/volumesnapshot/name": "v1", "csi.storage.k8s.io/volumesnapshot/namespace": "vision"})
		if err != nil || got != (SnapshotParameters{PerFile: want, Object: "vision/v1"}) {
			t.Errorf("%q: got %+v, %v", value, got, err)
		}
	}
	for _, key := range []string{"consistency", "pool"} {
		_, err := ParseSnapshotParameters(map[string]string{key: "fast"})
		wantError(t, key, err, key)
	}
}

func TestClonesInheritWhatTheirClassDoesNotSet(t *testing.T) {
	source := Settings{Layout: Layout{Pool: "fast"}, Mode: 0o700, UID: 1, GID: 2}
	inherit := func(given map[string]string) (Settings, error) {
		parameters, err := ParseParameters(given)
		if err != nil {
			t.Fatal(err)
		}
		return parameters.Inherit(source)
	}
	if got, err := inherit(nil); err != nil || got != source {
		t.Errorf("got %+v, %v", got, err)
	}
	want := Settings{Layout: source.Layout, Mode: 0o777, UID: 0, GID: 2}
	if got, err := inherit(map[string]string{"pool": "fast", "mode": "777", "uid": "0"}); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
	_, err := inherit(map[string]string{"pool": "fast", "copies": "3"})
	wantError(t, "copies", err, "layout")
}

func TestClonesAreAtLeastAsLargeAsTheirSource(t *testing.T) {
	const source = 5 << 30
	for capacity, want := range map[Capacity]int64{
		{}: source, {source, 0}: source, {source - 1, 0}: source, {source + 1024, 0}: source + 1024, {0, 2 * source}: source,
		{source - 1024, 0}: 0, {0, source - 1024}: 0,
	} {
		if got, err := capacity.ChooseAtLeast(source); got != want || (err == nil) != (want != 0) {
			t.Errorf("%+v: got %d, %v; want %d", capacity, got, err, want)
		}
	}
}
