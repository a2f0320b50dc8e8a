"""The names of the rows, in the order in which they are measured. docs/contributors/benchmarks.md defines them."""

from fnmatch import fnmatchcase

SEQUENTIAL = ("seq_write_fsync", "seq_read_1_cold_client", "seq_read_1_warm_client", "seq_read_4_cold_client")
SMALL_FILES = ("small_create_write_100k", "small_epoch1_cold_client", "small_epoch2_warm_client")
# Measured by test/bench/fsbench.
FSBENCH = (
    *SEQUENTIAL,
    "rand_read_128k_x4",
    "rand_read_4k_qd1",
    "rand_read_4k_qd1_p99",
    *SMALL_FILES,
    "create_empty_x4",
    "readdir_10k_cold_client",
    "ls_l_10k_cold_client",
    "stat_1_cold_client",
    "unlink_x4",
)
# Measured by workloads.py.
ACCESS_PATTERNS = ("plain_read_cold_client", "cpu_per_gb_read", "mmap_read_cold_client", "strided_64k_cold_client")
SHARED_FILE = "one_file_write_4_fsync"
# Measured by test/bench/training.
TRAINING = (
    "numpy_load_60mb",
    "numpy_load_140mb",
    "jpeg_image_folder",
    "webdataset_shards",
    "mapped_tokens",
    "indexed_jsonl",
    "safetensors_load_x4",
    "torch_save_x4_fsync",
    "untar_small_files",
)
BASIC = (*FSBENCH, *ACCESS_PATTERNS, SHARED_FILE)
# Measured by test/bench/everyday.py.
EVERYDAY = (
    "write_8m_fsync",
    "write_128k_fsync",
    "write_8k_fsync",
    "read_1m_cold",
    "read_8k_cold",
    "read_8k_again",
    "read_mapped_cold",
    "write_samples_x4",
    "epoch_cold_x4",
    "epoch_again_x4",
    "epoch_other_user_x4",
    "untar_environment",
    "import_cold",
    "du_cold",
    "copy_tree_out_cold",
    "remove_tree",
    "rsync_tree",
    "write_rename_x4",
    "fsync_rename_x4",
    "random_16k_cold_x16",
)
DISTANCE = ("write_8k_fsync", "read_1m_cold")  # also measured over a longer link
# Measured by workloads.py.
CPU_COSTS = ("cpu_per_gb_write", "cpu_per_gb_cold_read")
DISK_COST = "disk_bytes_per_tiny_file"
COSTS = (*CPU_COSTS, DISK_COST)
SNAPSHOT_EPOCH = "snapshot_epoch_again"
SERVER_CPU = ("server_cpu_per_create", "server_cpu_per_lookup", "server_cpu_per_small_write")
# Measured by cpu_workloads.py.
LEADER_CPU = ("leader_cpu_queued_create", "leader_cpu_sync_create", "leader_cpu_rename")
QUEUED_CREATE, SYNC_CREATE, RENAME = LEADER_CPU
WRITE_CPU, WRITE_SPEED = "replicated_write_cpu", "replicated_write_speed"
DATASET_READ, SHARED_READ = "dataset_read_cpu", "dataset_read_shared_cpu"
CHECKPOINTS = tuple(f"checkpoint_{verb}_{classes}_cpu" for verb in ("save", "load") for classes in ("trainfs", "torch"))
CPU = (*LEADER_CPU, WRITE_CPU, WRITE_SPEED, DATASET_READ, SHARED_READ, *CHECKPOINTS)
WITH_TORCH = (*TRAINING, *CHECKPOINTS)
ON_LOOPBACK = (*BASIC, *TRAINING)
AT_SITE = (*EVERYDAY, *COSTS, *TRAINING)
ALL = (*BASIC, *AT_SITE, SNAPSHOT_EPOCH, *SERVER_CPU, *CPU)
GROUPS = {"basic": BASIC, "training": TRAINING, "everyday": EVERYDAY, "costs": COSTS}
# The rows that create or remove many files.
DIRECTORY_OPERATIONS = ("small_create_write_100k", "create_empty_x4", "unlink_x4", "untar_small_files")


def select(patterns: str) -> list[str]:
    """Returns the rows that a comma-separated list of names, shell patterns and groups selects."""
    selected: set[str] = set()
    for pattern in patterns.split(","):
        matches = GROUPS.get(pattern) or [row for row in ALL if fnmatchcase(row, pattern)]
        if not matches:
            raise ValueError(f"unknown row {pattern}; choose from: {', '.join([*GROUPS, *ALL])}")
        selected.update(matches)
    return [row for row in ALL if row in selected]
