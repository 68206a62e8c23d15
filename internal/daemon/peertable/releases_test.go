package peertable

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// In a pair of two versions, both nodes derive the same signatures and proofs from the same key.
func TestSignaturesOfTheLastReleaseAreValid(t *testing.T) {
	testenv.LastRecording(t, func(t *testing.T, folder string) {
		var saved SavedKeys
		recordedKeys := testenv.Recorded(t, folder, "advert-keys.json")
		testenv.Must(t, json.Unmarshal(recordedKeys, &saved))
		keys := [][]byte{messageKey(saved.Used[0])}
		datagram := testenv.Recorded(t, folder, "datagram.json")
		// The sender has not heard this run, so a valid signature only asks for an answer.
		unsigned, _, answer := peermsg.NewSigner("this run").Verify(time.Now(), keys, datagram)
		if !answer {
			t.Errorf("the signature is not valid: %s", datagram)
		}
		var m peermsg.Message
		testenv.Must(t, json.Unmarshal(unsigned, &m))
		if proof := proofs(saved.Used, m.Node)[0]; proof != m.SigningKeyProof {
			t.Errorf("the proof of the key is %s, want %s", proof, m.SigningKeyProof)
		}
	})
}
