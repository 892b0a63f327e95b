/* The functions of the substitute vDSO. They are data here, and run in the programs. See vdso.rs for the page. */
.pushsection .rodata.trial_vdso_code, "a"
.globl trial_vdso_code
.hidden trial_vdso_code
.balign 64
trial_vdso_code:

/* int clock_gettime(clockid_t clock, struct timespec *time) */
    call .Lread_clock
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret

/* int gettimeofday(struct timeval *time, struct timezone *zone) */
.org trial_vdso_code + 64
    test rsi, rsi
    jz 2f
    mov qword ptr [rsi], 0
2:  mov rsi, rdi
    xor edi, edi
    call .Lread_clock
    test rsi, rsi
    jz 3f
    mov [rsi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rsi + 8], rax
3:  xor eax, eax
    ret

/* time_t time(time_t *time) */
.org trial_vdso_code + 128
    mov rsi, rdi
    xor edi, edi
    call .Lread_clock
    test rsi, rsi
    jz 2f
    mov [rsi], rax
2:  ret

/* int getcpu(unsigned *cpu, unsigned *node) */
.org trial_vdso_code + 192
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov [rdi], eax
2:  test rsi, rsi
    jz 3f
    mov [rsi], eax
3:  ret

/* Reads the clock with the id in edi. Returns seconds in rax and nanoseconds in rdx, and keeps rsi. */
.Lread_clock:
    movabs r8, {page}
    dec qword ptr [r8 + 8]
    jns 2f
    mov eax, {sched_yield}
    syscall
2:  mov rcx, [r8 + 88]
    mov rax, [r8 + 8 * rcx + 96]
    inc ecx
    mov edx, {cycle_start}
    cmp ecx, {cycle_end}
    cmovae ecx, edx
    mov [r8 + 88], rcx
    add rax, [r8]
    mov [r8], rax
    add r8, 16
    cmp edi, 31
    ja 4f
    mov ecx, {cpu_ids}
    bt ecx, edi
    jc 4f
    mov ecx, {wall_ids}
    bt ecx, edi
    jnc 3f
    add r8, 24
    jmp 3f
4:  add r8, 48
3:  sub rax, [r8]
    mul qword ptr [r8 + 16]
    shrd rax, rdx, {rate_bits}
    add rax, [r8 + 8]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    ret

.org trial_vdso_code + {size}
.popsection
