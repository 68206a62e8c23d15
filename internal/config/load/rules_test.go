package load

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestOrderOfRulesHasNoEffect applies the rules to every test file in both directions.
func TestOrderOfRulesHasNoEffect(t *testing.T) {
	for _, file := range testdataFiles(t) {
		sources, err := readSources(file, Options{})
		if err != nil {
			t.Fatal(err)
		}
		l := newLoader(testHost())
		if err := l.read(sources); err != nil {
			t.Fatal(err)
		}
		reversedRules := rules()
		slices.Reverse(reversedRules)
		forward := l.check(rules())
		backward := l.check(reversedRules)
		for _, severity := range []severity{severityError, severityFault, severityWarning} {
			want := forward.diagnose(severity).Error()
			got := backward.diagnose(severity).Error()
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: findings of severity %d differ (-forward +backward):\n%s", file, severity, diff)
			}
		}
	}
}
