#include "http_request.h"
#include <string.h>
#include <strings.h>

/* RFC 9110, section 5.6.2. */
static bool is_token_byte(uint8_t c)
{
    return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') ||
           (c != '\0' && strchr("!#$%&'*+-.^_`|~", c) != NULL);
}

static bool is_visible_byte(uint8_t c)
{
    return c > ' ' && c < 0x7f;
}

static bool is_field_value_byte(uint8_t c)
{
    return c == '\t' || (c >= ' ' && c != 0x7f);
}

static bool is_authority_byte(uint8_t c)
{
    return c != '/' && c != '?';
}

static bool is_path_byte(uint8_t c)
{
    return c != '?';
}

/* Removes the longest prefix of accepted bytes from *rest and returns it. */
static struct slice take_while(struct slice *rest, bool (*accepts)(uint8_t c))
{
    struct slice taken = slice_from(rest->data, 0);
    while (taken.len < rest->len && accepts(rest->data[taken.len]))
        taken.len++;
    *rest = slice_from(rest->data + taken.len, rest->len - taken.len);
    return taken;
}

/* Removes prefix from *rest. Returns false if *rest does not start with it. */
static bool take_prefix(struct slice *rest, const char *prefix)
{
    size_t len = strlen(prefix);
    if (rest->len < len || strncasecmp((const char *)rest->data, prefix, len) != 0)
        return false;
    *rest = slice_from(rest->data + len, rest->len - len);
    return true;
}

/* Removes a line, which ends with CRLF or LF, from *rest. Returns false if it is incomplete. */
static bool take_line(struct slice *rest, struct slice *line)
{
    const uint8_t *end = rest->len > 0 ? memchr(rest->data, '\n', rest->len) : NULL;
    if (end == NULL)
        return false;
    size_t len = (size_t)(end - rest->data);
    *line = slice_from(rest->data, len > 0 && end[-1] == '\r' ? len - 1 : len);
    *rest = slice_from(end + 1, rest->len - len - 1);
    return true;
}

/* Accepts the origin form and the absolute form (RFC 9112, section 3.2). */
static bool target_parse(struct slice target, struct http_request *request)
{
    bool absolute = take_prefix(&target, "http://");
    if (absolute)
        (void)take_while(&target, is_authority_byte);
    request->path = take_while(&target, is_path_byte);
    if (absolute && request->path.len == 0)
        request->path = slice_str("/");
    (void)take_prefix(&target, "?");
    request->query = target;
    return request->path.len > 0 && request->path.data[0] == '/';
}

static enum http_status request_line_parse(struct slice line, struct http_request *request)
{
    struct slice method = take_while(&line, is_token_byte);
    if (method.len == 0 || !take_prefix(&line, " "))
        return HTTP_BAD_REQUEST;
    struct slice target = take_while(&line, is_visible_byte);
    if (!slice_equal(line, slice_str(" HTTP/1.1")) && !slice_equal(line, slice_str(" HTTP/1.0")))
        return HTTP_BAD_REQUEST;
    request->is_head = slice_equal(method, slice_str("HEAD"));
    if (!request->is_head && !slice_equal(method, slice_str("GET")))
        return HTTP_METHOD_NOT_ALLOWED;
    return target_parse(target, request) ? HTTP_OK : HTTP_BAD_REQUEST;
}

static bool field_is_valid(struct slice line)
{
    if (take_while(&line, is_token_byte).len == 0 || !take_prefix(&line, ":"))
        return false;
    (void)take_while(&line, is_field_value_byte);
    return line.len == 0;
}

static enum http_status head_parse(struct slice rest, struct http_request *request)
{
    struct slice line;
    /* A TLS handshake may contain no line break at all. */
    if (rest.len > 0 && !is_token_byte(rest.data[0]))
        return HTTP_BAD_REQUEST;
    if (!take_line(&rest, &line))
        return HTTP_INCOMPLETE;
    enum http_status status = request_line_parse(line, request);
    if (status != HTTP_OK)
        return status;
    while (take_line(&rest, &line)) {
        if (line.len == 0)
            return HTTP_OK;
        if (!field_is_valid(line))
            return HTTP_BAD_REQUEST;
    }
    return HTTP_INCOMPLETE;
}

enum http_status http_request_parse(struct slice input, struct http_request *request)
{
    *request = (struct http_request){0};
    if (input.len > HTTP_HEAD_MAX)
        input.len = HTTP_HEAD_MAX;
    enum http_status status = head_parse(input, request);
    return status == HTTP_INCOMPLETE && input.len == HTTP_HEAD_MAX ? HTTP_HEAD_TOO_LARGE : status;
}
