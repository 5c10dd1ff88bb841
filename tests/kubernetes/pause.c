/* The program of the sandbox image, which holds a pod's namespaces until it receives SIGTERM. */
#include <signal.h>

int main(void)
{
    sigset_t stop;
    int received;

    signal(SIGCHLD, SIG_IGN); /* the kernel then reaps orphans */
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, 0);
    return sigwait(&stop, &received);
}
