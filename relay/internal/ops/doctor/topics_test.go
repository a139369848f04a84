package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/config"
)

func TestARenamedTopicIsCheckedUnderItsNewName(t *testing.T) {
	cfg := &config.Config{Topic: "orders"}
	cfg.Record.RenameTopics = []config.Rename{{Match: "orders", To: "shop.orders"}}
	d := &doctor{Options: Options{Config: cfg}}
	require.Equal(t, []string{"shop.orders"}, d.topics())
}
