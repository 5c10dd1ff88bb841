#!/bin/sh
# Lists the sources that the contention model instruments, relative to the repository. The others are linked as they are,
# and their memory accesses are invisible. Whole directories are listed where lcores share state, so that a new file is
# included; elsewhere only the files on the workloads' paths, since each one is compiled a second time.
export LC_ALL=C
cd "$(dirname "$0")/../.." || exit
printf '%s\n' \
  common/byte_chain.c common/chain_table.c common/clock.c common/outbuf.c common/qsbr.c common/mail/cluster_mail.c \
  common/mail/mailbox.c common/bus/cluster_view.c common/config/config.c \
  dataplane/keyspace/*.c dataplane/replication/log/*.c dataplane/replication/primary/replica_link.c \
  dataplane/session/*.c dataplane/session/pubsub/*.c dataplane/session/clients/session*.c \
  dataplane/session/clients/client_memory.c dataplane/resp/reply.c \
  dataplane/exec/*.c dataplane/exec/dispatch/*.c dataplane/exec/effects/*.c dataplane/exec/jobs/*.c \
  dataplane/exec/statistics/stats.c dataplane/exec/statistics/slot_stats.c dataplane/exec/gate/gate_policy.c \
  dataplane/scripts/script_*.c dataplane/commands/scripts/eval.c dataplane/commands/scripts/script_*.c \
  dataplane/types/hash.c dataplane/types/listpack*.c dataplane/types/object.c dataplane/types/zset*.c \
  dataplane/commands/strings/string.c dataplane/commands/strings/string_value.c dataplane/commands/hashes/hash.c \
  dataplane/commands/keys/expire.c dataplane/commands/keys/generic.c dataplane/commands/zsets/zset.c \
  dataplane/commands/zsets/zset_range_cmd.c dataplane/commands/sessions/pubsub.c \
  dataplane/lcore/batch*.c dataplane/lcore/loop.c dataplane/lcore/low_memory.c dataplane/lcore/steer.c \
  dataplane/net/eth.c dataplane/tcp/tcp_engine.c dataplane/tcp/tcp_fast_path.c dataplane/tcp/tcp_output.c |
  grep -v '_test\.c$'
