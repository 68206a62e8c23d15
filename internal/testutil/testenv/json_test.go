package testenv

import "testing"

func TestOneObjectMustHaveAllFields(t *testing.T) {
	type object = map[string]any
	output := []any{object{"addr_info": []any{
		object{"local": "192.0.2.1", "label": "lan", "protocol": "0x48"},
		object{"local": "192.0.2.2", "label": "lan:0"},
	}}}
	for label, want := range map[string]bool{"lan": true, "lan:0": false} {
		if got := hasObject(output, object{"local": "192.0.2.1", "label": label}); got != want {
			t.Errorf("192.0.2.1 has the label %s: %t, want %t", label, got, want)
		}
	}
}
