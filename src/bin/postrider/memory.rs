//! How the allocator of the C library keeps memory.

/// From this size on, a buffer is returned to the system when it is freed. This is glibc's first setting.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const MMAP_THRESHOLD_BYTES: libc::c_int = 128 * 1024;

/// Keeps glibc from raising that size with the first large buffer. Otherwise the largest group or response so far would
/// occupy memory for good.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(super) fn pin_mmap_threshold() {
    // SAFETY: it sets a number, before any other thread runs.
    unsafe { libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES) };
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(super) const fn pin_mmap_threshold() {}
