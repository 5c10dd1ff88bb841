/* What a primary could send once it is followed: commands from a dictionary, whole or cut, and raw
 * bytes, in pieces; links end and begin anew, clients get in the way, time goes on. The node must
 * survive, count no byte that it has not applied, and forget everything in the end. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "follower.h"
#include "repl_log.h"
#include "test_node.h"

static const char *const words[] = {
    "*1\r\n$4\r\nPING\r\n",
    "*1\r\n$5\r\nMULTI\r\n",
    "*1\r\n$4\r\nEXEC\r\n",
    "*1\r\n$7\r\nDISCARD\r\n",
    "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n",
    "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n",
    "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n",
    "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n",
    "*3\r\n$6\r\nAPPEND\r\n$1\r\nk\r\n$3\r\nabc\r\n",
    "*3\r\n$9\r\nPEXPIREAT\r\n$1\r\nk\r\n$3\r\n999\r\n",
    "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n",
    "*4\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\n1\r\n$1\r\n2\r\n",
    "*2\r\n$4\r\nLPOP\r\n$1\r\nl\r\n",
    "*3\r\n$5\r\nBLPOP\r\n$1\r\nn\r\n$1\r\n0\r\n",
    "*1\r\n$8\r\nFLUSHALL\r\n",
    "*2\r\n$6\r\nNOSUCH\r\n$1\r\na\r\n",
    "*5\r\n$4\r\nXADD\r\n$1\r\nx\r\n$3\r\n1-1\r\n$1\r\na\r\n$1\r\nb\r\n",
    "*2\r\n$9\r\nSUBSCRIBE\r\n$1\r\na\r\n",
    "*1\r\n$4\r\nQUIT\r\n",
    "*1\r\n$5\r\nRESET\r\n",
    "*1\r\n$7\r\nMONITOR\r\n",
    "*2\r\n$5\r\nWATCH\r\n$1\r\nk\r\n",
    "*3\r\n$6\r\nCLIENT\r\n$5\r\nREPLY\r\n$2\r\nON\r\n",
    "*4\r\n$6\r\nCLIENT\r\n$4\r\nKILL\r\n$4\r\nTYPE\r\n$6\r\nmaster\r\n",
    "*4\r\n$7\r\nMIGRATE\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\nk\r\n",
    "SET k inline\r\n",
    "\r\n",
    "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$99999\r\n",
    "*0\r\n",
    "$1\r\n",
};

struct fuzz {
    struct test_node *node;
    struct test_client *client;
    struct test_stream *tcp;
    struct primary_link link;
    struct mailbox control;
    bool ended; /* control was told, or has asked */
    uint64_t sent, offset;
};

static struct fuzz fuzz;

static void on_gone(struct mail *mail, void *arg)
{
    fuzz.ended = true;
}

static void on_released(struct mail *mail, void *arg)
{
    fuzz.link.control = NULL;
}

static uint64_t applied(void)
{
    return repl_log_end(test_node_shared(fuzz.node)->repl_log);
}

static void run(void)
{
    test_node_run(fuzz.node);
    (void)mailbox_run(&fuzz.control, NULL, 64);
    CHECK(applied() - fuzz.offset <= fuzz.sent);
}

static void link_begin(void)
{
    fuzz.tcp = test_stream_new("10.0.0.1:6379");
    fuzz.ended = false;
    fuzz.sent = 0;
    fuzz.offset = applied();
    fuzz.link = (struct primary_link){
        .control = &fuzz.control, .gone.run = on_gone, .released.run = on_released};
    follower_take(&fuzz.link, test_worker(fuzz.node, 0), &fuzz.tcp->stream, slice_from(NULL, 0));
}

static void link_end(void)
{
    mail_post(&test_worker(fuzz.node, 0)->mailbox, &fuzz.link.end);
    run();
    CHECK(fuzz.link.control == NULL && test_worker(fuzz.node, 0)->follower == NULL);
    test_stream_free(fuzz.tcp);
}

static void say(const void *data, size_t len)
{
    if (fuzz.ended)
        return;
    fuzz.sent += len;
    test_stream_push(fuzz.tcp, data, len);
}

static void act(uint8_t what, uint8_t arg)
{
    const char *word = words[arg % count_of(words)];
    switch (what % 16) {
    case 0:
        link_end();
        link_begin();
        break;
    case 1:
        test_stream_eof(fuzz.tcp);
        break;
    case 2:
        test_send(fuzz.client, "CLIENT KILL TYPE master\r\n", 25);
        break;
    case 3:
        test_node_advance(fuzz.node, arg * 100);
        break;
    case 4:
        say(&arg, 1);
        break;
    case 5:
        say(word, strlen(word) * (arg / 32) / 8);
        break;
    case 6:
        run();
        break;
    default:
        say(word, strlen(word));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    fuzz = (struct fuzz){.node = test_node_new(2)};
    CHECK(mailbox_init(&fuzz.control));
    fuzz.client = test_connect(fuzz.node, 1);
    link_begin();
    for (size_t i = 0; i + 1 < size && i < 400; i += 2)
        act(data[i], data[i + 1]);
    link_end();
    test_node_free(fuzz.node);
    mailbox_fini(&fuzz.control);
    return 0;
}
