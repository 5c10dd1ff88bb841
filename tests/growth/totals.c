/* The work of many function libraries or ACL users must be proportional to their number. These are
 * the operations that cases.txt cannot describe: they span lcores, or run on other threads. The
 * program runs under counter.c (totals.py). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "config_file.h"
#include "config_rewrite.h"
#include "cpu.h"
#include "functions.h"
#include "request.h"
#include "test_node.h"
#include "text.h"
#include "upcalls.h"
#include "users_file.h"

/* Tables that double and logarithms make an element's share vary. */
constexpr double TOLERANCE = 1.5;

static struct {
    const char *name;
    double work_per_element;
} steps[32];
static unsigned step_count, elements;
static uint64_t step_start;
static bool failed;

/* Ends a step and begins the next. The second run of a step is compared with the first. */
static void step_end(const char *name)
{
    double work = (double)(cpu_counter() - step_start) / elements;
    unsigned i = 0;
    while (i < step_count && strcmp(steps[i].name, name) != 0)
        i++;
    if (i == step_count) {
        CHECK(step_count++ < count_of(steps));
        steps[i].name = name;
        steps[i].work_per_element = work;
    } else {
        bool grows = work > TOLERANCE * steps[i].work_per_element;
        printf("%s %s: %.0f and then %.0f per element\n", grows ? "FAIL" : "ok", name,
               steps[i].work_per_element, work);
        failed |= grows;
    }
    step_start = cpu_counter();
}

/* ---- function libraries ---- */

#define WORDS(...) \
    (const struct slice[]){__VA_ARGS__}, count_of(((const struct slice[]){__VA_ARGS__}))
#define W slice_str

/* Returns the reply, which must not be an error. */
static struct slice ask(struct test_client *c, const struct slice *argv, size_t argc)
{
    struct text request = {};
    size_t len;
    request_append(&request, argv, argc);
    test_send(c, request.data, request.len);
    free(request.data);
    const char *reply = test_replies(c, &len);
    CHECK(len > 0 && reply[0] != '-');
    return slice_from(reply, len);
}

static struct slice name_of(char prefix, unsigned i)
{
    static char name[16];
    snprintf(name, sizeof(name), "%c%u", prefix, i);
    return W(name);
}

static struct slice code_of(unsigned i, unsigned result)
{
    static char code[128];
    snprintf(code, sizeof(code),
             "#!lua name=l%u\nredis.register_function('f%u', function() return %u end)", i, i,
             result);
    return W(code);
}

static void expect_result(struct test_client *c, unsigned i, unsigned result)
{
    struct slice reply = ask(c, WORDS(W("FCALL"), name_of('f', i), W("0")));
    CHECK(reply.data[0] == ':' && reply.data[1] == '0' + result);
}

static void libraries_restore(struct test_node *node, struct test_client *a, struct test_client *b)
{
    struct slice reply = ask(a, WORDS(W("FUNCTION"), W("DUMP")));
    size_t head = strcspn((const char *)reply.data, "\n") + 1;
    struct slice dump =
        slice_from(text_copy(reply.data + head, reply.len - head - 2), reply.len - head - 2);
    ask(a, WORDS(W("FUNCTION"), W("RESTORE"), dump, W("REPLACE")));
    step_end("FUNCTION RESTORE");
    expect_result(b, 0, 2);
    step_end("an lcore that has missed many changes");
    struct function_library *loaded;
    CHECK(functions_read(dump, &loaded));
    upcalls.functions_inspect(loaded, false);
    functions_replace(test_node_shared(node)->persistence, loaded);
    expect_result(a, elements - 1, 2);
    step_end("libraries from a snapshot");
    free((void *)(uintptr_t)dump.data);
}

static void libraries(void)
{
    struct test_node *node = test_node_new(2);
    struct test_client *a = test_connect(node, 0), *b = test_connect(node, 1);
    step_start = cpu_counter();
    for (unsigned i = 0; i < elements; i++) {
        ask(a, WORDS(W("FUNCTION"), W("LOAD"), code_of(i, 1)));
        expect_result(b, i, 1);
    }
    step_end("FUNCTION LOAD, and FCALL on another lcore");
    for (unsigned i = elements; i-- > 0;) {
        CHECK(functions_apply_node(test_node_shared(node)->persistence,
                                   WORDS(W("FUNCTION"), W("LOAD"), code_of(i, 2))));
        expect_result(b, i, 2);
    }
    step_end("replacing a library for a primary, and FCALL");
    libraries_restore(node, a, b);
    for (unsigned i = 0; i < elements; i++) {
        ask(a, WORDS(W("FUNCTION"), W("DELETE"), name_of('l', i)));
        ask(b, WORDS(W("FUNCTION"), W("STATS")));
    }
    step_end("FUNCTION DELETE, and FUNCTION STATS on another lcore");
    char code[160];
    snprintf(code, sizeof(code),
             "#!lua name=large\nfor i = 1, %u do "
             "redis.register_function('f' .. i, function() return 3 end) end",
             elements);
    ask(a, WORDS(W("FUNCTION"), W("LOAD"), W(code)));
    expect_result(b, elements, 3);
    step_end("the functions of one library");
    test_node_free(node);
}

/* ---- users ---- */

/* With another `version`, every second user has another name. */
static struct text users_text(unsigned version)
{
    struct text text = {};
    for (unsigned i = 0; i < elements; i++)
        text_printf(&text, "user u%u.%u on ~%0200u\n", i, i % 2 * version, i);
    return text;
}

static void users_replace(struct text text)
{
    char err[USERS_ERROR_SIZE];
    struct users_file file;
    CHECK(users_file_read(slice_from(text.data, text.len), "users", false, &file, err));
    users_file_apply(&file, W(""));
    CHECK(users_get()->count == elements + 1);
}

static void users(void)
{
    char err[CONFIG_FILE_ERROR_SIZE];
    struct text first = users_text(0), second = users_text(1);
    CHECK(first.data && second.data);
    struct config *config = config_new();
    size_t len;
    step_start = cpu_counter();
    CHECK(config_text_load(config, "a.conf", slice_from(first.data, first.len), err));
    step_end("reading user directives");
    const struct slice old_files[] = {W(""), W(first.data), W(second.data)};
    static const char *const names[] = {"CONFIG REWRITE of new users",
                                        "CONFIG REWRITE of the same users",
                                        "CONFIG REWRITE of changed users"};
    for (size_t i = 0; i < count_of(old_files); i++) {
        char *text = config_rewrite_text(config, "a.conf", old_files[i], &len);
        CHECK(text && len >= first.len);
        free(text);
        step_end(names[i]);
    }
    users_replace(first);
    users_replace(second);
    step_end("ACL LOAD");
    free(users_print(users_get()));
    step_end("ACL SAVE");
    users_unpublish();
    config_free(config);
    free(first.data);
    free(second.data);
}

int main(void)
{
    for (elements = 150; elements <= 1500; elements *= 10)
        libraries();
    for (elements = 150; elements <= 1500; elements *= 10)
        users();
    return failed;
}
