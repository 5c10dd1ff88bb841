/* JSON as text, for lib_cjson.h, which says what holds for both directions.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stddef.h>

/* invalid numbers: infinite ones and NaN; in texts also hexadecimal ones and those with a leading
 * zero */
enum json_invalid { JSON_REFUSE, JSON_ALLOW, JSON_AS_NULL };

struct json_settings {
    int sparse_convert; /* arrays with too many holes become objects; 0: an error */
    int sparse_ratio;   /* too many: less than one element in so many; 0: never too many */
    int sparse_safe;    /* … and an index above this */
    int encode_max_depth, decode_max_depth;
    int encode_invalid, decode_invalid; /* enum json_invalid */
    int precision;                      /* digits of a number */
    int keep_buffer;                    /* without effect: memory is the state's */
};

/* Takes the value on top of the stack, pushes its text. */
void json_encode(lua_State *L, const struct json_settings *settings);
/* Pushes the value that the text means. A zero byte stands behind the text, which the caller keeps
 * on the stack. */
void json_decode(lua_State *L, const struct json_settings *settings, const char *text);
