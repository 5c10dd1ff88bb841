/* Writes the records of an RDB file, for a snapshot or a resync by slot.
 *
 * Owner: the lcore w. A failed allocation is recorded in the writer's outbuf. */
#pragma once
#include "rdb_value.h"
#include "worker.h"

/* The signature, and the auxiliary fields that describe the writer. */
void rdb_record_head(struct worker *w, struct rdb_writer *out, unsigned version);
/* In a write barrier: all of the data set except its keys, which is the replication position
 * (unless repl_id is empty), slot imports, scripts and functions. valkey: in Valkey's format. */
void rdb_record_state(struct worker *w, struct rdb_writer *out, const char *repl_id,
                      uint64_t log_end, bool valkey);
void rdb_record_aux(struct rdb_writer *w, const char *name, const char *value);
void rdb_record_select(struct rdb_writer *w, unsigned database);
/* A key's record up to its value. */
void rdb_record_key(struct worker *w, struct rdb_writer *out, const struct entry *e,
                    const struct rdb_value *value);
/* A whole record, without yielding: the value must be small. */
void rdb_record_entry(struct worker *w, struct rdb_writer *out, const struct entry *e,
                      const struct rdb_value *value);
