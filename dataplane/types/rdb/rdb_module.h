/* The RDB encoding of module values, which the Bloom and JSON types use (ADR 48). After the type
 * byte RDB_MODULE_2 and the key come a module ID, typed fields, and RDB_FIELD_END.
 *
 * A type has one struct rdb_row with that type byte, and names itself in its struct rdb_loader. The
 * decoder reads the ID and the end; the row's read() takes only the fields.
 *
 * Owner: the thread of the reader or writer. */
#pragma once
#include "rdb_read.h"
#include "rdb_write.h"

enum rdb_field {
    RDB_FIELD_END,
    RDB_FIELD_SIGNED,
    RDB_FIELD_UNSIGNED,
    RDB_FIELD_FLOAT,
    RDB_FIELD_DOUBLE,
    RDB_FIELD_STRING
};

/* An ID is a name of nine characters, of six bits each, and a version of ten bits. */
#define RDB_MODULE_NAME_SIZE 10
#define RDB_MODULE_VERSION_BITS 10
void rdb_module_name(uint64_t id, char name[RDB_MODULE_NAME_SIZE]);

void rdb_module_write_id(struct rdb_writer *w, const char *name, unsigned version);
/* Writes the type of the next field. */
void rdb_module_write_field(struct rdb_writer *w, enum rdb_field field);
/* These write a whole field. */
void rdb_module_write_unsigned(struct rdb_writer *w, uint64_t value);
void rdb_module_write_double(struct rdb_writer *w, double value);

/* The readers take nothing if they return RDB_MORE. A field of another type is RDB_INVALID. */
enum rdb_result rdb_module_read_field(struct rdb_reader *r, enum rdb_field field);
enum rdb_result rdb_module_read_unsigned(struct rdb_reader *r, uint64_t *value);
enum rdb_result rdb_module_read_double(struct rdb_reader *r, double *value);
