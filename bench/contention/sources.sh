#!/bin/sh
# Lists the sources that the contention model instruments, relative to the repository. The others are linked as they are,
# and their memory accesses are invisible. Each file is compiled a second time, so only the workloads' paths are listed.
# Where lcores share state, a pattern includes new files, and $unused removes those that no workload executes.
export LC_ALL=C
cd "$(dirname "$0")/../.." || exit
unused='keyspace/[a-z]*/(bigstr.*|cut.*|defrag.*|directory_shrink|fill|free_pages|huge_pages|mover|scan|slot_walk|validate)|keyspace/testing/.*'
unused="$unused|values/entry_copy|call/(command_errors|text_reply)|admit/(acl_log|primary_redirect)"
unused="$unused|dispatch/(gate_.*|transaction_run)"
unused="$unused|jobs/(call_gather|each_lcore|slot_drop)|log/barrier.*|session/visit|clients/session_user"
unused="$unused|scripts/script_(flags|header|libraries)|.*_test"
printf '%s\n' \
  common/buffers/byte_chain.c common/memory/chain_table.c common/os/clock.c common/buffers/outbuf.c common/memory/qsbr.c common/mail/cluster_mail.c \
  common/mail/mailbox.c common/bus/cluster_view.c common/config/config.c \
  dataplane/keyspace/key.c dataplane/keyspace/*/*.c \
  dataplane/replication/log/*.c dataplane/replication/primary/replica_link.c \
  dataplane/session/*.c dataplane/session/pubsub/*.c dataplane/session/clients/session*.c \
  dataplane/session/clients/client_memory.c dataplane/resp/reply.c \
  dataplane/exec/*.c dataplane/exec/dispatch/*.c dataplane/exec/effects/*.c dataplane/exec/jobs/*.c \
  dataplane/exec/admit/*.c dataplane/exec/call/*.c dataplane/exec/values/*.c dataplane/exec/work/*.c \
  dataplane/exec/apply/apply_run.c dataplane/exec/statistics/account.c dataplane/session/clients/park.c \
  dataplane/exec/statistics/stats.c dataplane/exec/statistics/slot_stats.c dataplane/exec/gate/gate_policy.c \
  dataplane/scripts/script_*.c dataplane/commands/scripts/eval.c dataplane/commands/scripts/script_*.c \
  dataplane/types/hash/hash.c dataplane/types/encodings/listpack*.c dataplane/types/object.c dataplane/types/zset/zset*.c \
  dataplane/types/encodings/dict*.c dataplane/types/list/list.c dataplane/types/list/quicklist.c \
  dataplane/types/list/quicklist_nodes.c dataplane/types/stream/xstream.c dataplane/types/stream/xstream_node.c \
  dataplane/commands/strings/string_edit.c dataplane/commands/lists/list.c \
  dataplane/commands/streams/stream.c dataplane/commands/streams/stream_args.c \
  dataplane/commands/streams/stream_says.c dataplane/commands/streams/stream_trim.c \
  dataplane/commands/strings/string.c dataplane/commands/strings/string_value.c dataplane/commands/hashes/hash.c \
  dataplane/commands/keys/expire.c dataplane/commands/keys/generic.c dataplane/commands/zsets/zset.c \
  dataplane/commands/zsets/zset_range_cmd.c dataplane/commands/sessions/pubsub.c \
  dataplane/lcore/batch*.c dataplane/lcore/loop.c dataplane/lcore/low_memory.c dataplane/lcore/steer.c \
  dataplane/net/eth.c dataplane/tcp/tcp_engine.c dataplane/tcp/tcp_fast_path.c |
  grep -Ev "($unused)\.c$"
