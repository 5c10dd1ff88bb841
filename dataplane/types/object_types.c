/* This file defines nothing else, so that a test can link a longer table instead. */
#include "object_type.h"

const struct object_ops *const object_ops[OBJ_TYPES] = {
#define OBJECT_TYPE_ROW(number, type) [number] = &(type).keyspace,
#include "object_types.def"
};
