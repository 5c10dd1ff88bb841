/* The JSON encoder and decoder of cjson. lib_cjson.h describes their limits.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stddef.h>

/* How to treat invalid numbers: infinity and NaN, and in input also hexadecimal numbers and leading
 * zeros. */
enum json_invalid { JSON_REFUSE, JSON_ALLOW, JSON_AS_NULL };

struct json_settings {
    int sparse_convert; /* encode excessively sparse arrays as objects; 0: raise an error */
    int sparse_ratio;   /* sparse: highest index > elements * ratio; 0: never */
    int sparse_safe;    /* and highest index > sparse_safe */
    int encode_max_depth, decode_max_depth;
    int encode_invalid, decode_invalid; /* enum json_invalid */
    int precision;                      /* significant digits */
    int keep_buffer;                    /* accepted, but has no effect */
    int mark_arrays;                    /* decoded arrays get a metatable with JSON_ARRAY_MARK */
};

/* A table whose metatable has this field is encoded as an array, even if it is empty. */
#define JSON_ARRAY_MARK "__is_cjson_array"

/* Replaces the value on top of the stack with its JSON text. */
void json_encode(lua_State *L, const struct json_settings *settings);
/* Pushes the decoded value. text must be NUL-terminated, and the caller keeps it on the stack. */
void json_decode(lua_State *L, const struct json_settings *settings, const char *text);
