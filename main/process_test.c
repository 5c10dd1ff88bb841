#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include "process.h"

/* A process that goes to the background, and there is ready, or ends with a code. Its exit code as
 * its starter sees it. */
static int starter_sees(bool becomes_ready, int child_code)
{
    char err[128];
    pid_t starter = fork();
    if (starter == 0) {
        if (!process_background(err, sizeof(err)))
            _exit(99);
        if (getsid(0) != getpid())
            _exit(98);
        if (becomes_ready)
            process_ready();
        _exit(child_code);
    }
    int status;
    assert_int_equal(waitpid(starter, &status, 0), starter);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void test_the_starter_knows_whether_it_runs(void **state)
{
    assert_int_equal(starter_sees(true, 5), 0);
    assert_int_equal(starter_sees(false, 5), 5);
    assert_int_equal(starter_sees(false, 0), 1);
}

static int pid_in(const char *path)
{
    int pid = 0;
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_int_equal(fscanf(file, "%d", &pid), 1);
    fclose(file);
    return pid;
}

/* A second start in the same place is refused: the first one's file is as it was. */
static void test_pidfile_of_another(void **state)
{
    char err[256], path[] = "/tmp/slotwire-pid-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    dprintf(fd, "%d\n", getppid());
    close(fd);
    assert_true(process_pidfile_write(path, err, sizeof(err)));
    assert_int_equal(pid_in(path), getpid());
    process_pidfile_remove();
    assert_int_equal(pid_in(path), getppid());
    /* Our own number is nobody else's. */
    fd = open(path, O_WRONLY | O_TRUNC);
    dprintf(fd, "%d\n", getpid());
    close(fd);
    assert_true(process_pidfile_write(path, err, sizeof(err)));
    process_pidfile_remove();
    assert_int_not_equal(access(path, F_OK), 0);
    /* One that has come to serve has taken its place. */
    fd = open(path, O_WRONLY | O_CREAT, 0600);
    dprintf(fd, "%d\n", getppid());
    close(fd);
    assert_true(process_pidfile_write(path, err, sizeof(err)));
    process_ready();
    process_pidfile_remove();
    assert_int_not_equal(access(path, F_OK), 0);
}

static void test_pidfile(void **state)
{
    char err[256], folder[] = "/tmp/slotwire-test-XXXXXX", path[64], text[32] = "";
    assert_true(process_pidfile_write("", err, sizeof(err)));
    process_pidfile_remove();
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/pid", folder);
    assert_true(process_pidfile_write(path, err, sizeof(err)));
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_non_null(fgets(text, sizeof(text), file));
    fclose(file);
    assert_int_equal(atoi(text), getpid());
    /* Also after dir has changed. */
    assert_int_equal(chdir("/"), 0);
    process_pidfile_remove();
    assert_int_not_equal(access(path, F_OK), 0);
    assert_int_equal(rmdir(folder), 0);
    assert_false(process_pidfile_write("/no/such/folder/pid", err, sizeof(err)));
    assert_string_equal(err,
                        "can't write pidfile '/no/such/folder/pid': No such file or directory");
}

static void text_write(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    assert_int_equal(fclose(file), 0);
}

static void expect_text(const char *path, const char *want)
{
    char text[128] = "";
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_int_equal(fread(text, 1, sizeof(text) - 1, file), strlen(want));
    fclose(file);
    assert_string_equal(text, want);
}

static void test_other_files_are_neither_overwritten_nor_deleted(void **state)
{
    static const char *const texts[] = {"REDIS0010", "07c37dfe :0@0 myself\n", "port 6379\n",
                                        "1000001\n1000002\n1000003\n1000004\n1000005\n"};
    char err[512], path[] = "/tmp/slotwire-pid-XXXXXX";
    assert_int_equal(close(mkstemp(path)), 0);
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        text_write(path, "1\r\n");
        assert_true(process_pidfile_write(path, err, sizeof(err)));
        text_write(path, texts[i]);
        process_pidfile_remove();
        expect_text(path, texts[i]);
        assert_false(process_pidfile_write(path, err, sizeof(err)));
        assert_non_null(strstr(err, "something other than a PID"));
        expect_text(path, texts[i]);
    }
    assert_int_equal(unlink(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_starter_knows_whether_it_runs),
        cmocka_unit_test(test_pidfile),
        cmocka_unit_test(test_pidfile_of_another),
        cmocka_unit_test(test_other_files_are_neither_overwritten_nor_deleted),
    };
    return cmocka_run_group_tests_name("process", tests, NULL, NULL);
}
