//! Settings of the C library's allocator; see `mallopt(3)`.

/// Makes all threads share one heap, and gives large buffers back to the kernel. By default, each thread keeps the memory of its own
/// peak, and the heap takes over large buffers once the first has been freed.
///
/// The connection to each cluster has a buffer of 16 KiB, of which it uses the beginning. Outside of the heap, the rest takes no memory.
#[cfg(target_env = "gnu")]
pub fn configure() {
    for (parameter, value) in
        [(libc::M_ARENA_MAX, 1), (libc::M_MMAP_THRESHOLD, 16 << 10), (libc::M_TOP_PAD, 0)]
    {
        // SAFETY: the call takes no pointers. If it fails, the default stays.
        unsafe { libc::mallopt(parameter, value) };
    }
}

#[cfg(not(target_env = "gnu"))]
pub fn configure() {}
