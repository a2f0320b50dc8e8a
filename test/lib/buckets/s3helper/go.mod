module trainfs/test/s3helper

go 1.26.0

tool trainfs/test/s3helper
