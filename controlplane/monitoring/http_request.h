/* Parses the head of an HTTP/1.0 or HTTP/1.1 request (RFC 9112). Pure; any thread.
 *
 * The server answers one request per connection and reads no body, so header fields are checked for
 * their syntax only. */
#pragma once
#include "slice.h"

#define HTTP_HEAD_MAX 8192 /* bytes of request line and header fields */

enum http_status {
    HTTP_INCOMPLETE = 0, /* from the parser only: more input is needed */
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_HEAD_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
};

struct http_request {
    bool is_head;       /* the method is HEAD, not GET */
    struct slice path;  /* starts with '/'; not percent-decoded */
    struct slice query; /* without the '?' */
};

/* Parses the bytes received so far. Returns HTTP_OK and fills *request with slices of input,
 * HTTP_INCOMPLETE, or the status with which to reject the request. Further input never changes a
 * result other than HTTP_INCOMPLETE, which is returned only for less than HTTP_HEAD_MAX bytes. */
enum http_status http_request_parse(struct slice input, struct http_request *request);
