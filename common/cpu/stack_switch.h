/* Switches between stacks of one thread (stack_switch.S). Unlike swapcontext(), it makes no system
 * call for the signal mask, which is the same for all of a thread's stacks.
 *
 * A suspended stack holds the callee-saved registers, and is identified by its stack pointer. */
#pragma once

/* Suspends the current stack, stores its pointer in *save, and resumes the stack `other`. */
void stack_switch(void **save, void *other);

/* Suspends the current stack likewise, calls entry(arg) on the empty stack that ends at `top`, and
 * then resumes the stack that entry() returns. `top` is aligned to 16 bytes. If entry() never
 * switches, calls and returns are paired, so the CPU predicts this return and the callers'. */
void stack_call(void *arg, void **save, void *top, void *(*entry)(void *arg));
