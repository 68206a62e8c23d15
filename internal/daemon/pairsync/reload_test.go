package pairsync

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// A node whose answer was lost may have applied the change.
func TestReloadIsUndoneIfAnAnswerIsLost(t *testing.T) {
	var calls []string
	step := func(name string, failure error) pairStep {
		apply := func(_ context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
			if request.Previous {
				calls = append(calls, "undo "+name)
				return api.ReloadResult{Applied: true}, nil
			}
			calls = append(calls, "apply "+name)
			return api.ReloadResult{Applied: failure == nil}, failure
		}
		return pairStep{api.NodeReload{Node: name}, apply}
	}
	tests := []struct {
		failure error
		want    []string
	}{
		{errors.New("connection reset"), []string{"apply a", "apply b", "undo a", "undo b"}},
		{api.Invalid("a change waits"), []string{"apply a", "apply b", "undo a"}}, // that change is not ours to undo
	}
	for _, test := range tests {
		calls = nil
		steps := []pairStep{step("a", nil), step("b", test.failure), step("c", nil)}
		errorLines := applyAll(t.Context(), steps, api.ReconfigureRequest{})
		wantLines := []string{"b: " + test.failure.Error()}
		if !slices.Equal(errorLines, wantLines) {
			t.Errorf("the reasons are %q, want %q", errorLines, wantLines)
		}
		if !slices.Equal(calls, test.want) {
			t.Errorf("the calls are %q, want %q", calls, test.want)
		}
	}
}
