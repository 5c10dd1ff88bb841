#include "temp_file.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include "file_mode.h"

int temp_file_open(void)
{
    int fd = open(".", O_TMPFILE | O_RDWR | O_CLOEXEC, DATA_FILE_MODE);
    if (fd >= 0)
        return fd;
    char name[] = "slotwire-sync-XXXXXX"; /* for file systems without O_TMPFILE */
    fd = mkostemp(name, O_CLOEXEC);
    if (fd >= 0)
        unlink(name);
    return fd;
}

bool temp_file_write(int fd, struct slice bytes, uint64_t offset)
{
    for (size_t done = 0; done < bytes.len;) {
        ssize_t len = pwrite(fd, bytes.data + done, bytes.len - done, (off_t)(offset + done));
        if (len < 0 && errno != EINTR)
            return false;
        done += len > 0 ? (size_t)len : 0;
    }
    return true;
}
